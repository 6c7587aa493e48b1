import js from "@eslint/js";

export default [
  js.configs.recommended,
  {
    rules: {
      eqeqeq: ["error", "always", { null: "ignore" }],
      "no-undef": "off", // tsc checks this, and knows the browser's names
      "no-var": "error",
      "prefer-const": ["error", { destructuring: "all" }],
    },
  },
];
