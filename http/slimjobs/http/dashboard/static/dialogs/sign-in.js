// Signing in with a token.

import { h } from "../lib/dom.js";
import { identify, service } from "../lib/service.js";
import { storeToken } from "../lib/token.js";
import { wholeWords } from "../parts/widgets.js";
import { field, fieldError, input, openDialog } from "./dialog.js";

const SERVICE_ACCOUNT_COMMAND = "kubectl create token NAME --audience slimfaas";

/** What the viewer is without a token. A name comes from a proxy. */
function presentRights({ Name: name, Role: role }) {
  if (!role) return "You see only public jobs. Enter a token to see more.";
  return `${name || "Your address"} has the role ${role}. Enter a token to get another.`;
}

export function openSignIn() {
  const reason = service.caller.Reason;
  const submit = async (values) => {
    const token = values.Token.trim();
    if (!/^[!-~]+$/.test(token))
      throw fieldError("Token", token ? "A token has only ASCII characters, and no spaces." : "Enter a token.");
    const caller = await identify(token);
    if (caller.TokenRefused) throw fieldError("Token", "The service does not accept this token.");
    if (!caller.Internal) throw fieldError("Token", caller.Reason);
    if (caller.Role === "backup") throw fieldError("Token", "This token has the role backup, which cannot see jobs.");
    storeToken(token, Boolean(values.Lasting));
    return caller.Name ? `Signed in as ${caller.Name}.` : "Signed in.";
  };
  openDialog(
    { title: "Sign in", action: "Sign in", submit },
    h("p", null, presentRights(service.caller)),
    field("Token", input("Token", { type: "password", autocomplete: "current-password" }), [
      service.caller.TokenKinds.includes("Local") && [
        "The content of the file ",
        h("code", null, "local-token"),
        " in the node's data directory, which changes when the node restarts. ",
      ],
      service.caller.TokenKinds.includes("Named") && "Your token from the service's access token file. ",
      service.caller.TokenKinds.includes("ServiceAccount") && [
        "For a service account: ",
        h("code", null, wholeWords(SERVICE_ACCOUNT_COMMAND)),
      ],
    ]),
    h(
      "label",
      { class: "check" },
      h("input", { type: "checkbox", name: "Lasting" }),
      "Stay signed in, also in other tabs",
    ),
    reason && h("details", null, h("summary", null, "Why do I need one?"), h("p", null, reason)),
  );
}
