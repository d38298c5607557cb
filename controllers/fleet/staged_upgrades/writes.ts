// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the writes of a staged change: for each cluster, one resource before and after. @module */

import { type Metadata, refOf } from "../../../lib/cosi/resource.ts";
import type { ResourceDraft } from "../../../lib/cosi/state/state.ts";
import { hasContent, newMetadata, type StateView } from "../../../lib/cosi/typed.ts";
import {
  type StagedChange,
  type StagedWritesSpec,
  type StagedWritesSpec_Content as Content,
  type StagedWritesSpec_Write as Write,
} from "../../../proto/gen/batuta/staged_upgrade_pb.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { ClusterSite } from "../../../resources/site/site.ts";
import type { TemplateChange } from "../../../resources/templates/template_change.ts";

/** One write, with what is needed to read it. */
export interface StagedWrite {
  readonly type: typeof ConfigPatch | typeof ClusterSite;
  readonly specs: readonly Uint8Array[];
  readonly write: Write;
}

function typeOfChange({ patch }: StagedChange): StagedWrite["type"] {
  return patch === "" ? ClusterSite : ConfigPatch;
}

/** The writes by cluster. */
export function writesByCluster(
  change: StagedChange | undefined,
  stored: StagedWritesSpec | undefined,
): Map<string, StagedWrite> {
  if (change === undefined || stored === undefined) return new Map();
  const [type, { specs, writes }] = [typeOfChange(change), stored];
  return new Map(writes.map((write) => [write.cluster, { type, specs, write }]));
}

function draftOf({ specs }: StagedWrite, metadata: Metadata, content: Content): ResourceDraft {
  const { labels, annotations, spec } = content;
  const protoSpec = specs[spec] ?? new Uint8Array();
  return { metadata: { ...metadata, labels, annotations }, protoSpec, yamlSpec: "" };
}

/** Whether the resource has its content from after or before the write, or else another one. */
export function progressOfWrite(
  state: StateView,
  staged: StagedWrite,
): "written" | "unwritten" | "edited" {
  const { type, write: { id, before, after } } = staged;
  const found = state.peek(refOf(type, id));
  const stored = found?.metadata.phase === "running" ? found : undefined;
  const has = (content: Content | undefined): boolean =>
    stored === undefined || content === undefined
      ? stored === content
      : hasContent(type, stored, draftOf(staged, stored.metadata, content));
  return has(after) ? "written" : has(before) ? "unwritten" : "edited";
}

/** The change that makes the write. An update is conditional on the stored version. */
export function changeOfWrite(state: StateView, staged: StagedWrite): TemplateChange {
  const { type, write: { id, after } } = staged;
  const found = state.peek(refOf(type, id))?.metadata;
  const stored = found?.phase === "running" ? found : undefined;
  const metadata = stored ?? newMetadata(type, id);
  return after === undefined
    ? { verb: "delete", resource: { metadata, protoSpec: new Uint8Array(), yamlSpec: "" } }
    : { verb: stored ? "update" : "create", resource: draftOf(staged, metadata, after) };
}
