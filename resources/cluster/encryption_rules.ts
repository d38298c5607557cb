// SPDX-License-Identifier: AGPL-3.0-or-later

/** Refuses a use of `features.diskEncryption` that would leave machines unable to boot. @module */

import type { Metadata } from "../../lib/cosi/resource.ts";
import { talosMinor } from "../../lib/lang/version.ts";
import type { ClusterSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { KMS_STATUS_ID, KMSStatus, UNTRUSTED_WHILE_LOCKED } from "../encryption/kms.ts";
import { ANNOTATION_JOIN_TRANSPORT, LABEL_CLUSTER } from "../labels.ts";
import { CLUSTER_EXPOSURE, joinsInPlaintext } from "../link/join_transport.ts";
import type { Rule, RuleContext } from "../rules.ts";
import { talosOf } from "../talos/compatibility.ts";
import { OfferedTalosVersion } from "../talos/talos_version.ts";
import { isImporting } from "./adoption.ts";
import { ClusterMachine } from "./cluster_machine.ts";
import { MachineSetNode } from "./machine_set.ts";
import { FIRST_MINOR_WITH } from "../talos/minors.ts";

const FIELD = "spec.features.diskEncryption";

/** The rule for writes to a Cluster. */
export const checkDiskEncryption: Rule<typeof ClusterSpecSchema> = (change, refuse, context) => {
  const { metadata, spec, stored } = change;
  const isOn = spec.features?.diskEncryption === true;
  const isSwitched = isOn !== (stored?.spec.features?.diskEncryption === true);
  const losesUrl = isOn && !joinsInPlaintext(change) && (isSwitched || joinsInPlaintext(stored));
  const problem = (isOn && isSwitched ? findServerProblem(context) : undefined) ??
    (losesUrl ? findUntrustedUrl(context) : undefined) ??
    (isSwitched ? findFilledDisks(metadata, isOn, context) : undefined) ??
    (isOn ? findOldTalos(spec.talosVersion, context) : undefined);
  if (problem !== undefined) refuse(FIELD, problem);
};

function findServerProblem({ find }: RuleContext): string | undefined {
  const status = find(KMSStatus, KMS_STATUS_ID);
  if (status === undefined) return "needs kms.enabled: true in the configuration of the server";
  const { problem } = status.spec;
  return problem === "" ? undefined : `would leave machines unable to boot: ${problem}`;
}

function findUntrustedUrl({ find }: RuleContext): string | undefined {
  if (!find(KMSStatus, KMS_STATUS_ID)?.spec.needsPlaintextJoin) return undefined;
  return `would leave machines unable to boot: ${UNTRUSTED_WHILE_LOCKED}. Give the join port a ` +
    "public certificate, or give the cluster --join-transport plaintext (in a template, the " +
    `annotation ${ANNOTATION_JOIN_TRANSPORT}: plaintext). ${CLUSTER_EXPOSURE.slice(0, -1)}`;
}

function findFilledDisks(
  cluster: Metadata,
  isOn: boolean,
  { list }: RuleContext,
): string | undefined {
  const labels = { [LABEL_CLUSTER]: cluster.id };
  const hasMachines = isImporting(cluster) ||
    list(MachineSetNode, labels).length > 0 || list(ClusterMachine, labels).length > 0;
  if (!hasMachines) return undefined;
  return `cannot be switched ${isOn ? "on" : "off"} for a cluster that has machines: Talos ` +
    `cannot ${isOn ? "encrypt" : "decrypt"} a partition that contains data, and the machines ` +
    "would not boot; create a new cluster and move the workloads";
}

function findOldTalos(version: string, { find }: RuleContext): string | undefined {
  const offered = find(OfferedTalosVersion, version);
  const minor = talosMinor(offered === undefined ? version : talosOf(offered));
  if (minor < 0 || minor >= FIRST_MINOR_WITH.imageArguments) return undefined;
  return `needs Talos 1.${FIRST_MINOR_WITH.imageArguments} or later, not ${version}: an older installed image may ` +
    "lack the server's address, without which the machine cannot unlock its disk";
}
