// SPDX-License-Identifier: AGPL-3.0-or-later

// Checks the output of "batuta schema" with Ajv, against the manual and against the real parsers.

import { deepStrictEqual, match, ok, strictEqual, throws } from "node:assert/strict";
import { join } from "node:path";
import { Ajv, type ValidateFunction } from "ajv";
import { parse, parseAllDocuments } from "yaml";
import { writeServerFiles } from "../../cli/init/files.ts";
import { layoutOf } from "../../cli/init/layout.ts";
import { chooseSettings } from "../../cli/init/settings.ts";
import { renderSchema } from "../../cli/schema.ts";
import { listFiles, readFiles } from "../../scripts/tree.ts";
import { DOCUMENT } from "../../server/config/document.ts";
import { looksLikeTemplate, parseTemplate } from "../../resources/templates/parse.ts";
import { readPages } from "../support/manual_pages.ts";

interface Node {
  readonly properties?: Readonly<Record<string, Node>>;
  readonly items?: Node;
}

const compile = (text: string): ValidateFunction =>
  new Ajv({ allowUnionTypes: true, allErrors: true }).compile(JSON.parse(text));
const [SERVER_TEXT, TEMPLATE_TEXT] = [await renderSchema("server"), await renderSchema("template")];
const [server, template] = [compile(SERVER_TEXT), compile(TEMPLATE_TEXT)];
const SERVER: Node = JSON.parse(SERVER_TEXT);
const KINDS = new Map<string, Node>(
  JSON.parse(TEMPLATE_TEXT).allOf.map((each: { if: Node; then: Node }) => [
    Object(each.if.properties?.kind).const,
    each.then,
  ]),
);

const BASE = { machineApiAdvertisedUrl: "grpc://batuta.example.org:8090" };
const PROBES = [null, true, 0, 1, 443, -1, 1.5, "", "a", "1", "1h", "YES", "rolling", [], {}];

function problemsOf(validate: ValidateFunction, value: unknown): string[] {
  validate(value);
  return (validate.errors ?? []).map(({ instancePath, message, params }) =>
    `${instancePath} ${message} ${params.additionalProperty ?? ""}`
  );
}

const documentsOf = (text: string) => parseAllDocuments(text).map((each) => each.toJS());

/** The YAML of the manual, without Soul Stack's. */
const EXAMPLES = [
  ...readPages().filter(({ file }) => !/soul|keeper|modules/.test(file))
    .flatMap(({ blocks }) => blocks).filter(({ language }) => language === "yaml"),
  ...Array.from(
    readFiles(
      listFiles().filter((file) =>
        /^(?:docs\/examples\/\w+|deploy\/compose\/batuta)\.yaml$/.test(file)
      ),
    ),
    ([location, text]) => ({ location, text }),
  ),
];

function startsWithKeyOf(text: string, { properties = {} }: Node): boolean {
  return Object.hasOwn(properties, /^(\w+):/m.exec(text)?.[1] ?? "");
}

Deno.test("every server configuration in the manual is valid", () => {
  const examples = EXAMPLES.filter(({ text }) => startsWithKeyOf(text, SERVER));
  ok(examples.length > 10);
  deepStrictEqual(
    examples.flatMap(({ location, text }) =>
      problemsOf(server, { ...BASE, ...parse(text) }).map((problem) => `${location}: ${problem}`)
    ),
    [],
  );
});

Deno.test("every template in the manual is valid, and so is every part of one", () => {
  const whole = EXAMPLES.filter(({ text }) => looksLikeTemplate(text));
  const parts = EXAMPLES.filter(({ text }) =>
    !/^kind:/m.test(text) && !startsWithKeyOf(text, SERVER) &&
    [...KINDS.values()].some((kind) => startsWithKeyOf(text, kind))
  );
  ok(whole.length > 3 && parts.length > 0);
  deepStrictEqual([
    ...whole.flatMap(({ location, text }) =>
      documentsOf(text).flatMap((each) => problemsOf(template, each))
        .map((problem) => `${location}: ${problem}`)
    ),
    ...parts.filter(({ text }) =>
      ![...KINDS.keys()].some((kind) => template({ kind, ...parse(text) }))
    )
      .map(({ location }) => location),
  ], []);
});

Deno.test("the configuration of init is valid by the schema that its first line names", async () => {
  await using cleanup = new AsyncDisposableStack();
  const layout = layoutOf(await Deno.makeTempDir());
  cleanup.defer(() => Deno.remove(layout.directory, { recursive: true }));
  for (const flags of [{}, { distribution: "alt", acmeEmail: "a@example.org" }]) {
    await writeServerFiles(
      chooseSettings({ domain: "a.example.org", ...flags }, undefined),
      layout,
    );
    const text = await Deno.readTextFile(layout.config);
    const named = /^# yaml-language-server: \$schema=(\S+)\n/.exec(text)?.[1] ?? "";
    strictEqual(await Deno.readTextFile(join(layout.directory, named)), SERVER_TEXT);
    deepStrictEqual(problemsOf(server, parse(text)), []);
  }
});

Deno.test("typos are invalid", () => {
  const ofServer = (text: string) => problemsOf(server, { ...BASE, ...parse(text) }).join();
  match(ofServer("api: {bindAdress: a}"), /\/api .* bindAdress/);
  match(ofServer("auth: {enabled: ture}"), /\/auth\/enabled must be boolean/);
  match(ofServer("state: {kind: sqllite}"), /\/state\/kind .* allowed values/);
  match(ofServer("distribution: tallos"), /\/distribution /);
  match(ofServer("talosVersions: [{version: 1.12}]"), /\/talosVersions\/0\/version must be string/);
  match(problemsOf(server, {}).join(), /required property 'machineApiAdvertisedUrl'/);
  const ofTemplate = (text: string) => problemsOf(template, parse(text)).join();
  match(ofTemplate("kind: Worker"), /\/kind .* allowed values/);
  match(ofTemplate("name: a"), /required property 'kind'/);
  match(ofTemplate("{kind: Cluster, talos: {verison: a}}"), /\/talos .* verison/);
  match(ofTemplate("{kind: Cluster, machines: []}"), /additional properties machines/);
  match(ofTemplate("{kind: Machine, locked: ture}"), /\/locked /);
  match(ofTemplate("{kind: Workers, machineClass: {size: unlimted}}"), /\/machineClass\/size /);
  match(ofTemplate("{kind: Workers, updateStrategy: {type: Roling}}"), /\/updateStrategy\/type /);
});

/** For each key and probe, a document that has only that key, with its path as Ajv writes it. */
function* probesOf({ properties = {}, items }: Node): Generator<[path: string, value: unknown]> {
  for (const probe of PROBES) yield ["", probe];
  for (const [path, value] of items ? probesOf(items) : []) yield [`/0${path}`, [value]];
  for (const [name, node] of Object.entries(properties)) {
    for (const [path, value] of probesOf(node)) yield [`/${name}${path}`, { [name]: value }];
  }
}

Deno.test("the schemas accept every value that the parsers accept", () => {
  const refused: string[] = [];
  for (const [path, value] of probesOf(SERVER)) {
    const key = path.slice(1).replaceAll("/0", "[0]").replaceAll("/", ".");
    let isAccepted = true;
    DOCUMENT.read(value, "", (violation) => isAccepted &&= !violation.path.startsWith(key));
    if (isAccepted && problemsOf(server, value).some((text) => text.startsWith(`${path} `))) {
      refused.push(JSON.stringify(value));
    }
  }
  for (const [kind, node] of KINDS) {
    for (const [path, value] of probesOf(node)) {
      const document = { ...Object(value), kind };
      if (path === "" || template(document)) continue;
      const text = JSON.stringify(document);
      throws(() => parseTemplate("t.yaml", text).faults.check(), Error, text);
    }
  }
  deepStrictEqual(refused, []);
});
