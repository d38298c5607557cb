// SPDX-License-Identifier: AGPL-3.0-or-later

/** Plans the revert of a change from the history. @module */

import { fromBinary } from "@bufbuild/protobuf";
import { codeOf } from "../../../base/errors.ts";
import { refOf, type Resource, type ResourceType } from "../../../cosi/resource.ts";
import { sameRecord } from "../../../cosi/state/same_record.ts";
import { HistoryService, type PastChange } from "../../../proto/gen/batuta/history_pb.ts";
import { State } from "../../../proto/gen/cosi/resource_pb.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { specOf } from "../../../resources/text/print.ts";
import { type Api, fromWire } from "../connection/api.ts";
import { fingerprint } from "./documents.ts";
import type { Plan } from "./proposal.ts";
import { creation, removal, update } from "./steps.ts";

/**
 * Takes a compressed `data` field from the server's YAML, where it is decompressed. If the server
 * could not decompress it, the compressed bytes are kept.
 */
function plainSpec({ schema }: ResourceType, raw: { protoSpec: Uint8Array; yamlSpec: string }) {
  const spec = fromBinary(schema, raw.protoSpec);
  const { data } = "compressedData" in spec ? specOf(raw) as { data?: unknown } : {};
  return data && typeof data === "string"
    ? { ...spec, data, compressedData: new Uint8Array() }
    : spec;
}

async function findPlain(
  api: Api,
  type: ResourceType,
  id: string,
): Promise<Resource<ResourceType> | undefined> {
  try {
    const { resource } = await api.client(State).get(refOf(type, id));
    const raw = resource && fromWire(resource);
    return raw && { metadata: raw.metadata, spec: plainSpec(type, raw) };
  } catch (error) {
    if (codeOf(error) !== "notFound") throw error;
  }
}

/** The writes that give a resource the content that it had before a change. */
export async function revertPlan(
  api: Api,
  type: ResourceType,
  { id, before, after }: PastChange,
): Promise<Plan> {
  const stored = await findPlain(api, type, id);
  const isAs = (content: PastChange["before"]): boolean =>
    stored === undefined || content === undefined
      ? stored === content
      : fingerprint(stored.spec) === fingerprint(plainSpec(type, content)) &&
        sameRecord(stored.metadata.labels, content.labels) &&
        sameRecord(stored.metadata.annotations, content.annotations);
  if (isAs(before)) {
    return { steps: [], problems: ["The resource already has its previous content."] };
  }
  const notes = isAs(after)
    ? []
    : ["The resource was changed again later. The later changes are also reverted."];
  if (before === undefined) {
    return { steps: stored ? [removal(type, stored)] : [], notes, name: id };
  }
  const content = {
    labels: before.labels,
    annotations: before.annotations,
    spec: plainSpec(type, before),
  };
  if (stored !== undefined) return { steps: [update(type, stored, content)], notes };
  return {
    steps: [creation(type, id, content)],
    notes: [
      ...notes,
      "The resource is created again. Data that was deleted or wiped with it is not restored.",
    ],
  };
}

/** Like {@linkcode revertPlan}, for the number of a config patch's change. */
export async function patchRevertPlan(api: Api, number: bigint): Promise<Plan> {
  return await revertPlan(
    api,
    ConfigPatch,
    await api.client(HistoryService).readChange({ number }),
  );
}
