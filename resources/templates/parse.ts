// SPDX-License-Identifier: AGPL-3.0-or-later

/** Parses the text of a cluster template into its documents. @module */

import { codeOf, detailOf, formatError } from "../../lib/base/errors.ts";
import { findNearest } from "../../lib/base/nearest.ts";
import { type JsonSchema, orEmpty } from "../../lib/lang/json_schema.ts";
import type { Setting } from "../cluster/setting_declaration.ts";
import { SETTINGS } from "../cluster/settings.ts";
import { StepBudget, type YamlNode } from "../../lib/lang/yaml/node.ts";
import { parseYaml } from "../../lib/lang/yaml/parse.ts";
import { isNull } from "../../lib/lang/yaml/resolve.ts";
import { showText } from "../../lib/lang/yaml/shown.ts";
import { faultError, FaultList } from "./faults.ts";
import {
  BOOLEAN,
  countSchema,
  DOCUMENTS,
  DURATION,
  type Field,
  type FieldsOf,
  listOf,
  mappingOf,
  oneOf,
  PAIRS,
  parseCount,
  type Reading,
  scalar,
  TEXT,
} from "./fields.ts";
import type {
  ClusterDocument,
  HealthCheckItem,
  HelmChart,
  MachineDocument,
  ManifestItem,
  PatchItem,
  SetDocument,
  SharedFields,
  Strategy,
  TemplateDocument,
} from "./model.ts";

/** The documents of a template, and the faults that were found so far. */
export interface ParsedTemplate {
  readonly documents: readonly TemplateDocument[];
  readonly faults: FaultList;
}

type Part<T, K extends keyof T> = NonNullable<T[K]>;
type Features = Part<ClusterDocument, "features">;

const DESCRIBED = { labels: PAIRS, annotations: PAIRS };

/** Editors complete the keys of these settings, and show their descriptions. */
function annotationsWith(settings: readonly Setting[]): typeof PAIRS {
  const properties = Object.fromEntries(
    settings.map(({ key, label, description, choices, examples = choices }) => [
      key,
      { ...orEmpty(TEXT.schema), description: `${label}: ${description}`, examples },
    ]),
  );
  return { ...PAIRS, schema: { ...PAIRS.schema, properties } };
}

const SHARED: FieldsOf<SharedFields> = {
  name: TEXT,
  labels: PAIRS,
  annotations: annotationsWith(
    Object.values<Setting>(SETTINGS).filter((each) => each.isPerMachine),
  ),
  patches: listOf(
    mappingOf<PatchItem>({
      name: TEXT,
      idOverride: TEXT,
      file: TEXT,
      inline: DOCUMENTS,
      ...DESCRIBED,
    }),
  ),
  systemExtensions: listOf(TEXT),
  kernelArgs: listOf(TEXT),
};

const MANIFEST = mappingOf<ManifestItem>({
  name: TEXT,
  idOverride: TEXT,
  mode: oneOf("full", "one-time"),
  file: TEXT,
  inline: DOCUMENTS,
  helm: mappingOf<HelmChart>({
    repository: TEXT,
    chart: TEXT,
    version: TEXT,
    archive: TEXT,
    digest: TEXT,
    release: TEXT,
    namespace: TEXT,
    createNamespace: BOOLEAN,
    valuesFile: TEXT,
    values: DOCUMENTS,
  }),
  ...DESCRIBED,
});

const HEALTH_CHECK = mappingOf<HealthCheckItem>({
  name: TEXT,
  idOverride: TEXT,
  interval: DURATION,
  file: TEXT,
  job: DOCUMENTS,
  ...DESCRIBED,
});

const CLUSTER = mappingOf<ClusterDocument>({
  kind: oneOf("Cluster"),
  ...SHARED,
  annotations: annotationsWith(Object.values(SETTINGS)),
  locked: BOOLEAN,
  talos: mappingOf<Part<ClusterDocument, "talos">>({ version: TEXT, configContract: TEXT }),
  kubernetes: mappingOf<Part<ClusterDocument, "kubernetes">>({
    version: TEXT,
    manifests: listOf(MANIFEST),
    healthchecks: listOf(HEALTH_CHECK),
  }),
  features: mappingOf<Features>({
    diskEncryption: BOOLEAN,
    enableWorkloadProxy: BOOLEAN,
    useEmbeddedDiscoveryService: BOOLEAN,
    disablePublicDiscoveryService: BOOLEAN,
    enableNodeAuditSkip: BOOLEAN,
    backupConfiguration: mappingOf<Part<Features, "backupConfiguration">>({ interval: DURATION }),
  }),
});

const STRATEGY = mappingOf<Strategy>({
  type: oneOf("Rolling", "Unset"),
  rolling: mappingOf<Part<Strategy, "rolling">>({
    maxParallelism: scalar("a whole number", parseCount, countSchema()),
  }),
});

/** The server stores UUIDs in lower case. */
const MACHINE_ID = scalar("a machine UUID", (text) => text.toLowerCase());

// The infinity sign is escaped, because V8 stores a bundle that is not ASCII in twice the space.
const UNLIMITED = ["unlimited", "infinity", "\u221e"];

const SET = mappingOf<SetDocument>({
  kind: oneOf("ControlPlane", "Workers"),
  ...SHARED,
  machines: listOf(MACHINE_ID),
  machineClass: mappingOf<Part<SetDocument, "machineClass">>({
    name: TEXT,
    size: scalar<number | "unlimited">(
      'a whole number or "unlimited"',
      (text) => UNLIMITED.includes(text.toLowerCase()) ? "unlimited" : parseCount(text),
      countSchema(...UNLIMITED),
    ),
  }),
  bootstrapSpec: mappingOf<Part<SetDocument, "bootstrapSpec">>({
    clusterUUID: TEXT,
    snapshot: TEXT,
  }),
  updateStrategy: STRATEGY,
  upgradeStrategy: STRATEGY,
  deleteStrategy: STRATEGY,
});

const MACHINE = mappingOf<MachineDocument>({
  kind: oneOf("Machine"),
  ...SHARED,
  name: MACHINE_ID,
  locked: BOOLEAN,
  install: mappingOf<Part<MachineDocument, "install">>({ disk: TEXT, diskSelector: TEXT }),
  variables: PAIRS,
});

const KINDS = new Map<string, Field<TemplateDocument>>([
  ["Cluster", CLUSTER],
  ["ControlPlane", SET],
  ["Workers", SET],
  ["Machine", MACHINE],
]);

/** The JSON Schema of one document of a template. Its kind selects its fields. */
export function templateSchema(): JsonSchema {
  return {
    type: ["object", "null"],
    required: ["kind"],
    properties: { kind: { enum: [...KINDS.keys()] } },
    allOf: [...KINDS].map(([kind, { schema }]) => ({
      if: { type: "object", required: ["kind"], properties: { kind: { const: kind } } },
      then: schema,
    })),
  };
}

function textAt(node: YamlNode, key: string): string | undefined {
  const value = node.kind === "map"
    ? node.entries.find((entry) => entry.key === key)?.value
    : undefined;
  return value?.kind === "scalar" ? value.text : undefined;
}

/**
 * Whether a text that need not be valid YAML has a document with a kind of a template. With an
 * `apiVersion`, it is a Kubernetes object of the same kind, such as in a Helm chart.
 */
export function looksLikeTemplate(text: string): boolean {
  return text.replace(/^\ufeff/, "").split(/^---/m).some((document) =>
    /^kind: *["']?(?:Cluster|ControlPlane|Workers|Machine)\b/m.test(document) &&
    !/^apiVersion:/m.test(document)
  );
}

/** Whether a text is a cluster template, and not resources, a patch or Kubernetes manifests. */
export function isTemplate(text: string): boolean {
  // This rules out most other files without parsing them.
  if (!/kind["']?\s*:\s*["']?(?:Cluster|ControlPlane|Workers|Machine)\b/.test(text)) return false;
  try {
    return parseYaml(text).roots.some(({ node }) =>
      KINDS.has(textAt(node, "kind") ?? "") && textAt(node, "apiVersion") === undefined
    );
  } catch (error) {
    if (codeOf(error) !== "invalidArgument") throw error;
    return looksLikeTemplate(text);
  }
}

function readDocument(node: YamlNode, reading: Reading): TemplateDocument | undefined {
  const kind = textAt(node, "kind");
  const field = KINDS.get(kind ?? "");
  if (field !== undefined) return field.read(node, "", reading);
  const nearest = findNearest(kind ?? "", KINDS.keys());
  const problem = kind === undefined
    ? "the document has no kind"
    : `unknown kind ${JSON.stringify(showText(kind).slice(0, 60))}`;
  const advice = nearest === undefined
    ? `the kinds of a cluster template are ${[...KINDS.keys()].join(", ")}`
    : `did you mean "${nearest}"?`;
  reading.faults.add(reading.faults.at(node.offset), `${problem}; ${advice}`);
  return undefined;
}

/**
 * Parses a template. Wrong fields are left out, and added to the faults.
 *
 * @throws CodedError `invalidArgument` with one fault if the text is not YAML.
 */
export function parseTemplate(file: string, written: string): ParsedTemplate {
  // The offsets of the syntax tree refer to the text in this form.
  const source = written.replace(/^\ufeff/, "").replace(/\r\n?/g, "\n");
  try {
    const text = parseYaml(source);
    const reading = { source, faults: new FaultList(file, text), budget: new StepBudget(text) };
    const documents = text.roots.filter(({ node }) => !isNull(node))
      .flatMap(({ node }) => readDocument(node, reading) ?? []);
    return { documents, faults: reading.faults };
  } catch (error) {
    if (codeOf(error) !== "invalidArgument") throw error;
    const message = String(detailOf(error, "reason") ?? formatError(error));
    throw faultError([{ file, line: Number(detailOf(error, "line") ?? 1), message }]);
  }
}

/** Whether a text, which need not be valid YAML, seems to be a template or to have resources. */
export function looksLikeDefinition(text: string): boolean {
  return looksLikeTemplate(text) ||
    /\btype["']?[ \t]*:[ \t]*["']?\w{1,99}\.(?:omni\.sidero\.dev|batuta\.altlinux\.org)\b/i.test(
      text,
    );
}
