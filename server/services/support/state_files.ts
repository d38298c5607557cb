// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Collects the resources, config patches and waits of a cluster and its machines for the support
 * bundle.
 *
 * @module
 */

import { toJson } from "@bufbuild/protobuf";
import { REDACTED } from "../../../lib/base/redact.ts";
import type { Resource, ResourceType } from "../../../lib/cosi/resource.ts";
import { longLoops } from "../../../lib/cosi/state/slices.ts";
import { listResources, peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import { CATALOGUE } from "../../../resources/catalogue.ts";
import { ClusterMachineConfig } from "../../../resources/config/machine_config.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { LABEL_CACHED_MACHINE, LABEL_CLUSTER } from "../../../resources/labels.ts";
import { TALOS_CACHE_NAMESPACE } from "../../../resources/namespaces.ts";
import { permissionsOf } from "../../../resources/permissions.ts";
import {
  ControllerWait,
  LABEL_ITEM_ID,
  LABEL_ITEM_TYPE,
} from "../../../resources/system/controller_wait.ts";
import type { AccessPolicy } from "../../../lib/cosi/remote/access_policy.ts";
import { redactConfig } from "../../../talos/config/redact.ts";
import type { Decompressor } from "../../api/compression/dictionary.ts";
import type { BundleFile } from "./bundle_file.ts";
import { redactDocuments } from "../../api/redaction.ts";

/** A cluster with its current and assigned machines. */
export interface Subject {
  readonly cluster: string;
  readonly machines: readonly string[];
}

/** Lists the resources of a type that belong to the subject, using the type's permission rules. */
function resourcesOf(
  state: StateView,
  type: ResourceType,
  { cluster, machines }: Subject,
): readonly Resource<ResourceType>[] {
  const by = type.access === "hidden" ? undefined : permissionsOf(type).cluster?.by;
  if (by === "label") return listResources(state, type, { [LABEL_CLUSTER]: cluster });
  if (by !== "id" && by !== "machine") return [];
  if (type.namespace === TALOS_CACHE_NAMESPACE) {
    return machines.flatMap((id) => listResources(state, type, { [LABEL_CACHED_MACHINE]: id }));
  }
  return (by === "id" ? [cluster] : machines).flatMap((id) => peekResource(state, type, id) ?? []);
}

/** Fields that hold a schematic, in which a whole configuration may be embedded. */
const SCHEMATICS: ReadonlySet<string> = new Set(["raw", "extraInfo"]);

/**
 * One resource per line. Specs that Readers may not see can contain users' secrets, and are
 * redacted.
 */
async function linesOf(
  type: ResourceType,
  resources: readonly Resource<ResourceType>[],
): Promise<string> {
  const lines: string[] = [];
  for (const [step, { metadata, spec }] of resources.entries()) {
    const [created, updated] = [metadata.created, metadata.updated].map((time) =>
      time && new Date(Number(time.seconds) * 1000)
    );
    const shown = {
      metadata: { ...metadata, created, updated },
      spec: permissionsOf(type).read === "Reader" ? toJson(type.schema, spec) : REDACTED,
    };
    lines.push(
      JSON.stringify(
        shown,
        (name, value) =>
          SCHEMATICS.has(name) && typeof value === "string" ? redactDocuments(value) : value,
      ),
      "\n",
    );
    await longLoops.step(step);
  }
  return lines.join("");
}

/**
 * The bundle files from the state: controller waits, resources, patches and machine configurations.
 */
export function stateFiles(
  state: StateView,
  subject: Subject,
  { decompress }: Pick<Decompressor, "decompress">,
  policy: Pick<AccessPolicy, "load"> = {},
): BundleFile[] {
  const values = subject.machines;
  const terms = [{ key: LABEL_CACHED_MACHINE, op: "in", values, invert: false }] as const;
  const decoder = new TextDecoder();
  const textOf = (
    { data, compressedData }: {
      readonly data: string | Uint8Array;
      readonly compressedData: Uint8Array;
    },
  ): string => {
    const text = compressedData.length > 0 ? decompress(compressedData) : data;
    return typeof text === "string" ? text : decoder.decode(text);
  };
  return [
    { path: ["cluster", "waits.txt"], read: () => waitsOf(state, subject) },
    ...CATALOGUE.filter((type) => permissionsOf(type).cluster !== undefined).map((type) => ({
      path: ["cluster", "resources", `${type.type}.jsonl`],
      read: async () => {
        await policy.load?.({ ...type, labelQueries: [{ terms }] });
        return await linesOf(type, resourcesOf(state, type, subject));
      },
    })),
    ...listResources(state, ConfigPatch, { [LABEL_CLUSTER]: subject.cluster }).map((
      { metadata, spec },
    ) => ({
      path: ["cluster", "patches", `${metadata.id}.yaml`],
      read: () => redactDocuments(textOf(spec)),
    })),
    ...subject.machines.map((machine) => ({
      machine,
      path: ["machines", machine, "config.yaml"],
      read: () => {
        const config = peekResource(state, ClusterMachineConfig, machine);
        const text = config?.metadata.labels[LABEL_CLUSTER] === subject.cluster
          ? textOf(config.spec)
          : "";
        return text && redactDocuments(redactConfig(text));
      },
    })),
  ];
}

function waitsOf(state: StateView, { cluster, machines }: Subject): string {
  const own = new Set([cluster, ...machines]);
  const types = new Map(CATALOGUE.map((type) => [type.type, type]));
  return listResources(state, ControllerWait).filter(({ metadata: { labels } }) => {
    const [type, id] = [types.get(labels[LABEL_ITEM_TYPE] ?? ""), labels[LABEL_ITEM_ID] ?? ""];
    const labelled = type && peekResource(state, type, id)?.metadata.labels[LABEL_CLUSTER];
    return labelled === undefined ? own.has(id) : labelled === cluster;
  }).map(({ metadata, spec }) => `${metadata.id}: ${spec.reason}\n`).join("") ||
    "No controller is waiting.\n";
}
