// SPDX-License-Identifier: AGPL-3.0-or-later

import { fromBinary } from "@bufbuild/protobuf";
import type { ResourceType } from "../../lib/cosi/resource.ts";
import type { ResourceDraft } from "../../lib/cosi/state/state.ts";
import { listResources } from "../../lib/cosi/typed.ts";
import { IdentityLabelRule } from "../../resources/auth/label_rule.ts";
import { ClusterConfigVersionContract } from "../../resources/cluster/contract.ts";
import { isActive } from "../../resources/inactive.ts";
import { ANNOTATION_INACTIVE } from "../../resources/labels.ts";
import { RiskPolicy } from "../../resources/risk/risk.ts";
import type { Migration } from "./migration.ts";

/** No spec was validated. A malformed one moves into the annotation, or it would fail every list. */
function deactivated(
  { schema }: ResourceType,
  { metadata, protoSpec }: ResourceDraft,
): ResourceDraft {
  const marked = (value: string, spec: Uint8Array): ResourceDraft => ({
    metadata: {
      ...metadata,
      annotations: { ...metadata.annotations, [ANNOTATION_INACTIVE]: value },
    },
    protoSpec: spec,
    yamlSpec: "",
  });
  try {
    fromBinary(schema, protoSpec);
    return marked("", protoSpec);
  } catch {
    return marked(protoSpec.toBase64(), new Uint8Array());
  }
}

/** Marks the resources that releases up to 0.7.0 stored without knowing their types. */
export const inactiveResources: Migration = {
  name: "resources without effect",
  async run(state) {
    if (listResources(state, RiskPolicy)[0]?.spec.refusesUnknownTypes) return 0;
    const drafts = [ClusterConfigVersionContract, IdentityLabelRule].flatMap((type) =>
      state.snapshot(type).filter(isActive).map((stored) => deactivated(type, stored))
    );
    for (const draft of drafts) {
      await state.update(draft, { owner: draft.metadata.owner, keepsVersion: true });
    }
    return drafts.length;
  },
};
