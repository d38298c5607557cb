// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Validates the target labels and the content of config patches from users and providers.
 *
 * @module
 */

import { isSameBytes } from "../../lib/base/bytes.ts";
import { CodedError } from "../../lib/base/errors.ts";
import { compareVersions } from "../../lib/lang/version.ts";
import type { Metadata, Refuse } from "../../lib/cosi/resource.ts";
import type { ConfigPatchSpec, ConfigPatchSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import {
  LABEL_CLUSTER,
  LABEL_CLUSTER_MACHINE,
  LABEL_INFRA_PROVIDER_ID,
  LABEL_MACHINE,
  LABEL_MACHINE_REQUEST,
  LABEL_MACHINE_SET,
} from "../labels.ts";
import { ConfigPatchRequest } from "../provider/machine_request.ts";
import {
  defineRules,
  onWrite,
  type PatchReaders,
  requireLabel,
  type Rule,
  type RuleContext,
} from "../rules.ts";
import { ConfigPatch } from "./config_patch.ts";
import { checkSecrets } from "./secret_rules.ts";
import { Cluster } from "../cluster/cluster.ts";
import { talosOf } from "../talos/compatibility.ts";
import { OfferedTalosVersion } from "../talos/talos_version.ts";
import { MachineStatus } from "../machine/machine.ts";

const checkScope: Rule<typeof ConfigPatchSpecSchema> = ({ metadata }, refuse) => {
  const has = (name: string): boolean => Object.hasOwn(metadata.labels, name);
  if (!has(LABEL_CLUSTER) && !has(LABEL_MACHINE)) {
    refuse("metadata.labels", `must contain ${LABEL_CLUSTER} or ${LABEL_MACHINE}`);
  }
  for (const name of [LABEL_MACHINE_SET, LABEL_CLUSTER_MACHINE]) {
    if (has(name) && !has(LABEL_CLUSTER)) {
      refuse(`metadata.labels["${name}"]`, `requires the label ${LABEL_CLUSTER}`);
    }
  }
};

function textOf(spec: ConfigPatchSpec, refuse: Refuse, context: RuleContext): string | undefined {
  if (spec.compressedData.length === 0) return spec.data;
  try {
    return new TextDecoder("utf-8", { fatal: true }).decode(
      context.decompress(spec.compressedData),
    );
  } catch (error) {
    const reason = error instanceof CodedError ? error.message : "it is not UTF-8 text";
    refuse("spec.compressedData", `cannot be read: ${reason}`);
    return undefined;
  }
}

function isSameContent(one: ConfigPatchSpec, other: ConfigPatchSpec): boolean {
  return one.data === other.data && isSameBytes(one.compressedData, other.compressedData);
}

/** The Talos of the patch's cluster. */
function talosOfCluster({ labels }: Metadata, { find }: RuleContext): string | undefined {
  const version = find(Cluster, labels[LABEL_CLUSTER] ?? "")?.spec.talosVersion;
  if (version === undefined) return undefined;
  const offer = find(OfferedTalosVersion, version);
  return offer ? talosOf(offer) : version;
}

/**
 * Without a cluster, any offered release may come to get the patch. But an unknown field is mostly a
 * typing mistake, so it needs a machine that is known to be newer.
 */
function talosOfPatch(metadata: Metadata, context: RuleContext): PatchReaders {
  const version = talosOfCluster(metadata, context);
  const machine = context.find(MachineStatus, metadata.labels[LABEL_MACHINE] ?? "");
  return {
    documents: version ??
      context.list(OfferedTalosVersion).map(talosOf).sort(compareVersions).at(-1),
    fields: version ?? machine?.spec.talosVersion,
  };
}

const checkContent: Rule<typeof ConfigPatchSpecSchema> = (change, refuse, context) => {
  const { metadata, spec, stored } = change;
  // Unchanged content is not validated again.
  if (stored !== undefined && isSameContent(stored.spec, spec)) return;
  const text = textOf(spec, refuse, context);
  if (text === undefined) return;
  const problem = context.problemOf.patch(text, talosOfPatch(metadata, context));
  if (problem !== undefined) refuse("spec.data", problem);
};

/** Rules of a ConfigPatch. */
export const configPatchRules = defineRules({
  type: ConfigPatch,
  form: [onWrite(checkScope)],
  meaning: [onWrite(checkContent), onWrite<typeof ConfigPatchSpecSchema>(checkSecrets)],
});

/** Rules of a ConfigPatchRequest. */
export const configPatchRequestRules = defineRules({
  type: ConfigPatchRequest,
  form: [onWrite(({ metadata }, refuse) => {
    requireLabel(metadata, LABEL_INFRA_PROVIDER_ID, refuse);
    requireLabel(metadata, LABEL_MACHINE_REQUEST, refuse);
  })],
  meaning: [onWrite(checkContent)],
});
