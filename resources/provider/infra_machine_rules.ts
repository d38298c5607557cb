// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Validates the resources that describe the machines of static (bare-metal) infrastructure
 * providers.
 *
 * @module
 */

import type { Change, Refuse } from "../../lib/cosi/resource.ts";
import {
  InfraMachineConfigSpec_AcceptanceStatus as Acceptance,
  type InfraMachineConfigSpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import { MachineRestoreCheckSpec_Answer as Answer } from "../../proto/gen/batuta/durability_pb.ts";
import { MachineRestoreCheck } from "../backup/restore_check.ts";
import { ClusterMachine } from "../cluster/cluster_machine.ts";
import { ANNOTATION_STATUS_BEFORE_WIPE, LABEL_CLUSTER } from "../labels.ts";
import {
  defineRules,
  hasChanged,
  isWrite,
  onWrite,
  requireMachineId,
  type Rule,
  type RuleContext,
} from "../rules.ts";
import { InfraMachine, InfraMachineConfig, InfraMachineStatus } from "./infra_machine.ts";
import { InfraMachineBMCConfig } from "./bmc_config.ts";
import { checkProviderArguments } from "./machine_request_rules.ts";

function checkIsStatic(
  { verb, metadata: { id } }: Pick<Change, "verb" | "metadata">,
  refuse: Refuse,
  context: RuleContext,
): void {
  if (verb !== "create" || context.find(InfraMachine, id) !== undefined) return;
  refuse("metadata.id", "must be the UUID of a machine of a static provider", id);
}

/** Rules of an InfraMachine, on which clients only put finalizers. */
export const infraMachineRules = defineRules({
  type: InfraMachine,
  form: [({ verb, metadata, spec, stored }, refuse) => {
    const isSame = verb === "update" && !hasChanged(stored?.spec, spec) &&
      stored?.metadata.phase === metadata.phase;
    if (!isSame) {
      refuse(
        "the resource type",
        "is written by the server: change the machine's InfraMachineConfig",
      );
    }
  }],
});

/** Rules of an InfraMachineStatus. */
export const infraMachineStatusRules = defineRules({
  type: InfraMachineStatus,
  form: [],
  meaning: [checkIsStatic],
});

const checkAcceptance: Rule<typeof InfraMachineConfigSpecSchema> = (change, refuse, context) => {
  const cluster = context.find(ClusterMachine, change.metadata.id)?.metadata.labels[LABEL_CLUSTER];
  const after = isWrite(change) ? change.spec.acceptanceStatus : Acceptance.PENDING;
  if (
    cluster === undefined || after === (change.stored?.spec.acceptanceStatus ?? Acceptance.PENDING)
  ) return;
  refuse(
    "spec.acceptanceStatus",
    `must not change while the machine is in cluster "${cluster}": its provider would wipe or restart it`,
  );
};

/** The answers to a restored server after which a machine may run in a cluster. */
const MAY_BE_MEMBER: ReadonlySet<Answer | undefined> = new Set([
  Answer.NONE,
  Answer.MEMBER,
  Answer.UNKNOWN_CLUSTER,
]);

function hasPendingWipe(id: string, { find }: RuleContext): boolean {
  const machine = find(InfraMachine, id);
  if (machine?.spec.acceptanceStatus !== Acceptance.ACCEPTED) return false;
  return ANNOTATION_STATUS_BEFORE_WIPE in machine.metadata.annotations ||
    !find(InfraMachineStatus, id)?.spec.readyToUse;
}

/** After a restore, only the cordon keeps a provider from repeating a wipe that its backup lacks. */
const checkUncordon: Rule<typeof InfraMachineConfigSpecSchema> = (
  { metadata: { id }, spec, stored },
  refuse,
  context,
) => {
  const isUncordoned = stored?.spec.cordoned === true && !spec.cordoned;
  if (!isUncordoned || !hasPendingWipe(id, context)) return;
  const check = context.find(MachineRestoreCheck, id)?.spec;
  const mayBeMember = context.find(ClusterMachine, id) !== undefined ||
    MAY_BE_MEMBER.has(check?.answer);
  if (!mayBeMember) return;
  refuse(
    "spec.cordoned",
    "must stay true while the machine may run in a cluster, because its provider has a wipe pending; " +
      'remove it from its cluster first, or see "batuta ctl get machinerestorechecks"',
  );
};

/** Rules of an InfraMachineConfig. */
export const infraMachineConfigRules = defineRules({
  type: InfraMachineConfig,
  form: [onWrite(({ spec }, refuse) => {
    checkProviderArguments("spec.extraKernelArgs", spec.extraKernelArgs, refuse);
    // Providers insert the kernel arguments into one line of a boot script.
    if (/\p{Cc}/u.test(spec.extraKernelArgs)) refuse("spec.extraKernelArgs", "must be one line");
    if (!(spec.acceptanceStatus in Acceptance)) {
      refuse(
        "spec.acceptanceStatus",
        "must be 0 (pending), 1 (accepted) or 2 (rejected)",
        spec.acceptanceStatus,
      );
    }
  })],
  meaning: [checkIsStatic, checkAcceptance, onWrite(checkUncordon)],
});

/** Rules of an InfraMachineBMCConfig. */
export const infraMachineBmcConfigRules = defineRules({
  type: InfraMachineBMCConfig,
  form: [
    requireMachineId(),
    onWrite(({ spec: { ipmi, api }, stored }, refuse) => {
      if (ipmi === undefined && api === undefined) refuse("spec", "must contain ipmi or api");
      if (ipmi && ipmi.port > 65_535) refuse("spec.ipmi.port", "must be at most 65535", ipmi.port);
      if (api?.address === "") refuse("spec.api.address", "is required");
      for (const [name, bmc] of [["ipmi", ipmi], ["api", api]] as const) {
        if (bmc?.address === stored?.spec[name]?.address || !/\s/.test(bmc?.address ?? "")) {
          continue;
        }
        refuse(`spec.${name}.address`, "must not contain spaces");
      }
    }),
  ],
});
