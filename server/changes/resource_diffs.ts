// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Computes the diffs of the resources in a plan. Plans are posted to pull requests, so patches and
 * manifests are masked like machine configurations, and credentials are not shown at all.
 *
 * @module
 */

import { fromBinary, toJson } from "@bufbuild/protobuf";
import { stringify } from "yaml";
import { REDACTED } from "../../lib/base/redact.ts";
import { redactTree } from "../../lib/base/redact_tree.ts";
import type { ResourceDraft } from "../../lib/cosi/state/state.ts";
import { mapStrings } from "../../lib/lang/secret_references.ts";
import type { ChangePlan } from "../../proto/gen/batuta/change_set_pb.ts";
import {
  ANNOTATION_FROM_TEMPLATE,
  ANNOTATION_MANAGED_BY_GITOPS,
  LABEL_CLUSTER,
  LABEL_CLUSTER_MACHINE,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
  LABEL_SYSTEM_PATCH,
  LABEL_WORKER_ROLE,
} from "../../resources/labels.ts";
import { diffMasked, maskCredentials, maskDocument } from "../../talos/config/mask.ts";
import type { Decompressor } from "../api/compression/dictionary.ts";
import { KEPT_TYPES } from "./history/recording.ts";
import { redactDocuments, redactText } from "../api/redaction.ts";
import type { Trial } from "../view/preview/trial.ts";

type Decompress = Pick<Decompressor, "decompress">;

/** The size of all diffs of a plan, in characters. Further resources get no diff. */
const MAX_TOTAL_LENGTH = 4 << 20;
/** Longer patches and manifests are not parsed. */
const MAX_TEXT_LENGTH = 256 << 10;
const ONLY_HIDDEN = "@@ -1 +1 @@ only comments, formatting or hidden values change\n";

/** These follow from a resource's place in its cluster, so they are shown only if they change. */
const DERIVED: ReadonlySet<string> = new Set([
  ...[LABEL_CLUSTER, LABEL_MACHINE_SET, LABEL_CLUSTER_MACHINE, LABEL_SYSTEM_PATCH],
  ...[LABEL_CONTROL_PLANE_ROLE, LABEL_WORKER_ROLE],
  ...[ANNOTATION_FROM_TEMPLATE, ANNOTATION_MANAGED_BY_GITOPS],
]);

type Pairs = "labels" | "annotations";

/** Sets the diff of each created and updated resource. */
export async function addResourceDiffs(
  plan: ChangePlan,
  { steps, context }: Trial,
  decompressor: Decompress,
): Promise<void> {
  let length = 0;
  for (const { index, replaced, draft } of steps) {
    const resource = plan.resources[index];
    if (resource === undefined || draft === undefined || length > MAX_TOTAL_LENGTH) continue;
    await context.pause();
    const isShown = (name: Pairs, key: string): boolean =>
      !DERIVED.has(key) ||
      replaced !== undefined && replaced.metadata[name][key] !== draft.metadata[name][key];
    const [before = "", after = ""] = [replaced, draft]
      .map((each) => each && textOf(each, decompressor, isShown));
    resource.diff = diffMasked(before, after) || (replaced ? ONLY_HIDDEN : "");
    length += resource.diff.length;
  }
}

function textOf(
  draft: ResourceDraft,
  decompressor: Decompress,
  isShown: (name: Pairs, key: string) => boolean,
): string {
  const pairs = (["labels", "annotations"] as const).map((name) => [
    name,
    Object.fromEntries(Object.entries(draft.metadata[name]).filter(([key]) => isShown(name, key))),
  ]);
  const parts = [...pairs, ["spec", specOf(draft, decompressor)]]
    .filter(([, value]) => Object.keys(Object(value)).length > 0);
  if (parts.length === 0) return "";
  return redactText(
    stringify(Object.fromEntries(parts), { lineWidth: 0, sortMapEntries: true }),
    [],
  );
}

/** A patch is not redacted by its schema as a configuration is, so its keys are judged too. */
function mask(document: unknown): unknown {
  return redactTree(maskDocument(document), { text: (each) => each });
}

function specOf({ metadata, protoSpec }: ResourceDraft, { decompress }: Decompress): unknown {
  const schema = KEPT_TYPES.get(metadata.type)?.schema;
  if (schema === undefined) return REDACTED;
  try {
    const spec = toJson(schema, fromBinary(schema, protoSpec));
    if (!Object.hasOwn(schema.field, "compressedData")) return mapStrings(spec, maskCredentials);
    const { data = "", compressedData, ...rest } = spec as Record<string, string | undefined>;
    const text = compressedData === undefined
      ? data
      : new TextDecoder().decode(decompress(Uint8Array.fromBase64(compressedData)));
    const isLong = text.length > MAX_TEXT_LENGTH;
    return { ...rest, data: isLong ? `(${text.length} characters)` : redactDocuments(text, mask) };
  } catch {
    // Some protobuf values have no JSON form, and a stored field may need a missing dictionary.
    return REDACTED;
  }
}
