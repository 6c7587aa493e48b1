// `#api`: the node's OpenAPI document as a page. `#api/NAME` shows one of its types.

import { bodyOf, request } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { redraw } from "../lib/service.js";
import { Source } from "../lib/source.js";
import { card, joined, link, note, pageHeader, quiet, table } from "../parts/widgets.js";

const METHODS = ["get", "post", "put", "patch", "delete"];

const code = (text) => h("code", null, text);
const prose = (text = "") => text.split("`").map((part, index) => (index % 2 ? code(part) : part));
const paragraphs = (text) => text?.split("\n\n").map((each) => h("p", null, prose(each)));
const nameOf = (reference) => reference.split("/").at(-1);

function typeOf(schema = {}) {
  const choices = schema.anyOf ?? schema.oneOf;
  if (schema.$ref) return link(`#api/${nameOf(schema.$ref)}`, nameOf(schema.$ref));
  if (schema.allOf) return typeOf(schema.allOf[0]);
  if (choices) return joined(choices.map(typeOf), " or ");
  if (schema.enum) return joined(schema.enum.map(String).map(code), ", ");
  return schema.items ? ["list of ", typeOf(schema.items)] : [schema.type ?? "any"].flat().join(" or ");
}

const contentType = (content = {}) =>
  joined(
    Object.entries(content).map(([media, { schema }]) => (media.endsWith("json") ? typeOf(schema) : media)),
    " or ",
  );

/** Parameters, keys or responses. Each row is `{name, remarks, type, description}`. */
const fieldsTable = (title, rows) =>
  rows.length > 0 &&
  table(
    [
      { title, kind: "lead", cell: (row) => [code(row.name), " ", quiet(joined(row.remarks ?? [], ", "))] },
      { title: "Type", kind: "text plain", cell: (row) => h("p", null, row.type) },
      rows.some((row) => row.description) && {
        title: "Meaning",
        kind: "text plain wide",
        cell: (row) => prose(row.description),
      },
    ],
    rows,
    (row) => row.name,
  );

function operationDetails({ description, parameters = [], requestBody: body, responses }, components) {
  const example = body?.content["application/json"]?.example;
  const parameter = (each) => ({ ...each, remarks: [each.in, each.required && "required"], type: typeOf(each.schema) });
  const response = ([name, given]) => {
    const found = given.$ref ? components.responses[nameOf(given.$ref)] : given;
    return { name, type: contentType(found.content), description: given.description ?? found.description };
  };
  return [
    paragraphs(description),
    fieldsTable("Parameter", parameters.map(parameter)),
    body && h("p", null, "Body: ", contentType(body.content)),
    example && h("pre", null, JSON.stringify(example)),
    fieldsTable("Response", Object.entries(responses).map(response)),
  ];
}

function typeCard(name, schemas) {
  if (!Object.hasOwn(schemas, name)) return note(`The API has no type ${name}.`);
  const schema = schemas[name];
  const keys = Object.entries(schema.properties ?? {}).map(([key, each]) => ({
    name: key,
    remarks: [schema.required?.includes(key) && "required"],
    type: typeOf(each),
    description: each.description,
  }));
  const content = [paragraphs(schema.description), fieldsTable("Key", keys) || h("p", null, typeOf(schema))];
  return card(name, link("#api", "All requests"), h("div", { class: "stack reference" }, content));
}

export function apiView(_, type) {
  const source = new Source(async () => source.value ?? bodyOf(await request("GET", "openapi.json")));
  const opened = new Set();
  let timer;

  function operationItem(operation) {
    const { operationId: key, method, path, summary } = operation;
    const click = (_, { parentElement: { open } }) => {
      if (open) opened.delete(key);
      else opened.add(key);
      clearTimeout(timer);
      timer = setTimeout(redraw); // after the browser has toggled it
    };
    return h(
      "details",
      { key, class: "operation", open: opened.has(key) },
      h("summary", { on: { click } }, code(`${method.toUpperCase()} ${path}`), " ", prose(summary)),
      opened.has(key) && h("div", { class: "stack reference" }, operationDetails(operation, source.value.components)),
    );
  }

  function draw() {
    const { info, tags, paths, components } = source.value;
    const header = pageHeader("REST API", info.version, link("openapi.json", "OpenAPI document"));
    if (type) return [header, typeCard(type, components.schemas)];
    const operations = Object.entries(paths).flatMap(([path, item]) =>
      METHODS.filter((method) => item[method]).map((method) => ({ ...item[method], method, path })),
    );
    const topics = [...Map.groupBy(operations, (each) => each.tags[0])].map(([name, members]) =>
      card(
        name[0].toUpperCase() + name.slice(1),
        quiet(prose(tags.find((tag) => tag.name === name)?.description)),
        members.map(operationItem),
      ),
    );
    return [header, paragraphs(info.description), topics];
  }

  return { title: "REST API", required: [source], draw };
}
