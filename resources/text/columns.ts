// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The table columns of each resource type: first the print columns that the server declares (the
 * same as Omni's), then extra columns. Enum values are shown by name.
 *
 * @module
 */

import type { DescField, DescMessage } from "@bufbuild/protobuf";
import { CATALOGUE } from "../catalogue.ts";
import {
  ANNOTATION_NOT_READY_REASON,
  LABEL_CLUSTER,
  LABEL_MACHINE_SET,
  LABEL_NODE_NAME,
} from "../labels.ts";
import { hasMachineIds } from "../machine/machine_ids.ts";
import type { Column } from "./print.ts";
import { valueAt } from "./path.ts";
import type { TypeDisplay } from "../../lib/cosi/resource.ts";
import { wordsOf } from "../../lib/base/words.ts";

const IN_SET = { cluster: LABEL_CLUSTER, "machine set": LABEL_MACHINE_SET };

/**
 * The extra columns, by type and heading. A value is a path in the spec, or a label or annotation
 * key.
 */
const EXTRA_COLUMNS: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  ClusterConfigVersions: { contract: ".version" },
  ClusterMachines: IN_SET,
  ClusterMachineConfigStatuses: { talos: ".talosversion", error: ".lastconfigerror" },
  ClusterMachineStatuses: {
    node: LABEL_NODE_NAME,
    cluster: LABEL_CLUSTER,
    reason: ANNOTATION_NOT_READY_REASON,
  },
  ClusterMachineTalosVersions: { talos: ".talosversion" },
  ClusterStatuses: { ready: ".ready" },
  ConfigPatches: IN_SET,
  ControlPlaneStatuses: { conditions: ".conditions[*].type", status: ".conditions[*].status" },
  LoadBalancerConfigs: { port: ".bindport", endpoints: ".endpoints" },
  MachineClasses: { match: ".matchlabels" },
  MachineRequestStatuses: { stage: ".stage", machine: ".id", error: ".error" },
  MachineSets: { cluster: LABEL_CLUSTER },
  MachineSetNodes: IN_SET,
  MachineSetStatuses: {
    status: ".phase",
    ready: ".ready",
    total: ".machines.total",
    healthy: ".machines.healthy",
    error: ".error",
  },
  MachineStatuses: {
    hostname: ".network.hostname",
    connected: ".connected",
    talos: ".talosversion",
    role: ".role",
    cluster: ".cluster",
  },
  MachineStatusSnapshots: { stage: ".machinestatus.stage", ready: ".machinestatus.status.ready" },
  NodeUniqueTokenStatuses: { state: ".state" },
  TalosVersions: { notice: ".notice" },
};

/** The columns of a type. An unknown type gets only the columns that the server declares. */
export function columnsOf(
  { type, printColumns }: { readonly type: string } & Pick<TypeDisplay, "printColumns">,
): Column[] {
  const schema = CATALOGUE.find((known) => known.type === type)?.schema;
  const further = schema && EXTRA_COLUMNS[type.replace(/\.omni\.sidero\.dev$/, "")];
  return [
    ...printColumns.map(({ name, jsonPath }) => specColumn(name, jsonPath, schema)),
    ...Object.entries(further ?? {}).map(([name, key]): Column =>
      key.startsWith(".") ? specColumn(name, key, schema) : {
        name,
        fields: [],
        text: (_, { labels, annotations }) => labels[key] ?? annotations[key] ?? "",
      }
    ),
  ];
}

/** Whether the IDs of a table are those of machines, and no column has their names. */
export function lacksHostName(type: string, columns: readonly Column[]): boolean {
  return hasMachineIds({ type }) && !columns.some(({ name }) => /^(?:hostname|node)$/i.test(name));
}

function specColumn(name: string, path: string, schema: DescMessage | undefined): Column {
  const values = findField(schema, path)?.enum?.value;
  const first = findField(schema, /^\s*\{?\s*(\.\w+)[^{}$]*\}?\s*$/.exec(path)?.[1] ?? "");
  const fields = first && [first.number];
  if (values === undefined) return { name, fields, text: (spec) => valueAt(spec, path) };
  // Use hyphens instead of spaces, so that scripts can split a row into fields.
  const word = (number: string): string =>
    wordsOf(values[Number(number)]?.name ?? number).replaceAll(" ", "-");
  return { name, fields, text: (spec) => valueAt(spec, path).replace(/\b\d+\b/g, word) };
}

function findField(schema: DescMessage | undefined, path: string): DescField | undefined {
  let message = schema;
  let field: DescField | undefined;
  for (const key of path.toLowerCase().match(/(?<=\.)\w+/g) ?? []) {
    field = message?.fields.find(({ localName }) => localName.toLowerCase() === key);
    message = field?.message;
  }
  return field;
}
