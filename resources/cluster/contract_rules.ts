// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Validates a change of a cluster's version contract. No machine may get a configuration that is too
 * new for its Talos, also after a rollback.
 *
 * @module
 */

import { sh } from "../../lib/base/shell.ts";
import type { Resource } from "../../lib/cosi/resource.ts";
import { talosMinor } from "../../lib/lang/version.ts";
import type { ClusterSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { LABEL_CLUSTER } from "../labels.ts";
import { MachineUpgrade } from "../machine/machine_upgrade.ts";
import { annotationField, defineRules, onWrite, type Rule, type RuleContext } from "../rules.ts";
import { talosOf } from "../talos/compatibility.ts";
import { OfferedTalosVersion } from "../talos/talos_version.ts";
import { isImporting } from "./adoption.ts";
import { Cluster } from "./cluster.ts";
import { ClusterConfigVersion } from "./cluster_identity.ts";
import { ClusterConfigVersionContract, contractIn } from "./contract.ts";
import { SETTINGS, settingsOf } from "./settings.ts";

const ANNOTATION = annotationField(SETTINGS.contract.key);

/** Whether a contract is newer than the Talos version of a cluster. */
function isTooNew(contract: string, talosVersion: string, { find }: RuleContext): boolean {
  const offered = find(OfferedTalosVersion, talosVersion);
  const talos = talosMinor(offered ? talosOf(offered) : talosVersion);
  return talos >= 0 && talosMinor(contract) > talos;
}

/** Why a cluster cannot get a contract, worded to follow the name of the field. */
function findBlocker(
  { metadata, spec }: Resource<typeof Cluster>,
  wanted: string,
  context: RuleContext,
): string | undefined {
  if (isTooNew(wanted, spec.talosVersion, context)) {
    return `must not be newer than the cluster's Talos, ${spec.talosVersion}`;
  }
  if (isImporting(metadata)) return "cannot be set before the import has finished";
  const pinned = context.find(ClusterConfigVersion, metadata.id)?.spec;
  const first = pinned?.initialVersion || pinned?.version || "";
  if (talosMinor(wanted) < talosMinor(first)) {
    return `must not be older than ${first}, with which the cluster began`;
  }
  const behind = context.list(MachineUpgrade, { [LABEL_CLUSTER]: metadata.id }).find(({ spec }) =>
    spec.installed !== undefined && talosMinor(spec.installed.talos) < talosMinor(wanted)
  );
  if (behind === undefined || talosMinor(wanted) <= talosMinor(pinned?.version ?? "")) {
    return undefined;
  }
  const runs = `machine ${behind.metadata.id} runs ${behind.spec.installed?.version}`;
  return `must not be newer than any machine's Talos, but ${runs}; upgrade first`;
}

/** Checks the contract against a Cluster that is written. */
export const checkContract: Rule<typeof ClusterSpecSchema> = (change, refuse, context) => {
  const { metadata, spec, stored } = change;
  const annotated = settingsOf(metadata).contract;
  const requested = contractIn(context.find(ClusterConfigVersionContract, metadata.id));
  const request = `ClusterConfigVersionContract "${metadata.id}"`;
  if (annotated !== undefined && annotated !== settingsOf(stored?.metadata).contract) {
    const blocker = (requested ?? annotated) === annotated
      ? findBlocker(change, annotated, context)
      : `must not differ from the ${request}, which has ${requested}; change or delete that instead`;
    if (blocker !== undefined) refuse(ANNOTATION, blocker, annotated);
  } else if (stored === undefined && requested !== undefined) {
    const blocker = findBlocker(change, requested, context);
    if (blocker !== undefined) refuse(`the ${request}`, blocker, requested);
  } else if (stored?.spec.talosVersion !== spec.talosVersion) {
    const pinned = context.find(ClusterConfigVersion, metadata.id)?.spec;
    const present = requested ?? annotated ?? (pinned?.initialVersion ? pinned.version : "");
    if (!isTooNew(present, spec.talosVersion, context)) return;
    const rule =
      `must not be older than the version contract, ${present}; lower the contract first`;
    refuse("spec.talosVersion", rule, spec.talosVersion);
  }
};

type RequestRule = Rule<typeof ClusterConfigVersionContract.schema>;

const checkSyntax: RequestRule = (change, refuse) => {
  const [expected, isValid] = SETTINGS.contract.syntax;
  const wanted = contractIn(change);
  if (wanted !== undefined && !isValid(wanted)) {
    refuse("spec.version", `must be ${expected}`, wanted);
  }
};

const checkRequest: RequestRule = (change, refuse, context) => {
  const { id } = change.metadata;
  const wanted = contractIn(change);
  const cluster = context.find(Cluster, id);
  if (wanted === undefined || wanted === contractIn(change.stored) || cluster === undefined) return;
  if (context.isLeaving(Cluster, id)) {
    return refuse(`cluster "${id}"`, "is being deleted; wait until it is gone");
  }
  const annotated = settingsOf(cluster.metadata).contract ?? wanted;
  const removal = sh`batuta ctl cluster set ${id} --contract default`;
  const blocker = annotated === wanted ? findBlocker(cluster, wanted, context) : (
    `must not differ from the cluster's annotation ${SETTINGS.contract.key}, which has ` +
    `${annotated}; remove that with "${removal}", and from the cluster's template`
  );
  if (blocker !== undefined) refuse("spec.version", blocker, wanted);
};

/** Rules of a ClusterConfigVersionContract. */
export const contractRules = defineRules({
  type: ClusterConfigVersionContract,
  form: [onWrite(checkSyntax)],
  meaning: [onWrite(checkRequest)],
});
