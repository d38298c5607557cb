// SPDX-License-Identifier: AGPL-3.0-or-later

/** Confirms that a refused machine with a member's node token is that member. @module */

import { sh } from "../../../lib/base/shell.ts";
import { listedNames } from "../../../lib/base/words.ts";
import { appliedOf } from "../../../controllers/safety/config_risk/machine_facts.ts";
import { refOf, type Resource } from "../../../lib/cosi/resource.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { ANNOTATION_REPLACE, LABEL_INFRA_PROVIDER_ID } from "../../../resources/labels.ts";
import { hardwareUuidOf } from "../../../resources/link/identity.ts";
import { Link } from "../../../resources/link/link.ts";
import { acceptClaimant } from "../../join/claimants.ts";
import { isMember } from "../../join/registered_machine.ts";
import { isRevoked } from "../../join/revocations.ts";
import { type Operation, refusal } from "./operation.ts";

/**
 * Admits the claimant with this UUID as the operation's machine. One write of the Link does that, so
 * the call may be interrupted and repeated.
 */
export async function readmitAs(operation: Operation, uuid: string): Promise<string[]> {
  const { state, id, authorizer, call, answers } = operation;
  const link = peekResource(state, Link, id);
  if (link?.metadata.phase !== "running") throw refusal(operation, "it has not joined this server");
  const claimant = link.spec.claimants.findLast((each) => each.uuid === uuid);
  if (claimant === undefined) {
    if (hardwareUuidOf(link.metadata) === uuid) return [`it is known by UUID ${uuid} already`];
    throw refusal(
      operation,
      `no running machine with UUID ${uuid} presents its node token; boot that machine from ` +
        `the member's disk, and repeat this when "batuta ctl get joinrefusals" lists it`,
    );
  }
  if (isRevoked(state, id)) {
    throw refusal(operation, `it is revoked; first run "${sh`batuta ctl machine readmit ${id}`}"`);
  }
  if (await answers?.(id) ?? link.spec.connected) {
    throw refusal(
      operation,
      `it still answers, so the machine at ${claimant.address} is a copy; switch one of them off`,
    );
  }
  const spare = await findSpare(operation, uuid);
  const effects = [
    `the machine at ${claimant.address} with UUID ${uuid} gets its tunnel, secrets and disk keys`,
    "it keeps its ID, node name, membership, patches and labels, and is not wiped or rebooted",
    ...claimant.isCopy
      ? ["the two machines have run at the same time: keep the first one switched off"]
      : [],
    ...spare ? ["the registration of the unused machine that had this UUID is deleted"] : [],
    ...describeRemoval(operation),
    ...uuid === hardwareUuidOf(link.metadata) ? [] : describeTies(operation, link),
  ];
  if (operation.dryRun) return effects;
  // The spare goes first: after an interruption, the claimant is still there for a repetition.
  if (spare) await state.teardown(refOf(Link, uuid), { owner: "" });
  await acceptClaimant(state, link, uuid);
  authorizer.audit(call, authorizer.principalOf(call), {
    type: "update",
    resourceType: Link.type,
    resourceId: id,
    cluster: operation.cluster,
    details: { readmission: { evidence: "nodeToken", uuid } },
  });
  return effects;
}

/** Whether the new hardware is registered as a free machine, which a cluster could wait for forever. */
async function findSpare(operation: Operation, uuid: string): Promise<boolean> {
  const { state, id, authorizer, call, answers } = operation;
  const other = uuid === id ? undefined : peekResource(state, Link, uuid);
  if (other?.metadata.phase !== "running" || hardwareUuidOf(other.metadata) !== uuid) return false;
  if (await answers?.(uuid) ?? other.spec.connected) {
    throw refusal(operation, `another machine with UUID ${uuid} is connected; switch it off first`);
  }
  if (isMember(state, uuid)) return false;
  authorizer.require(authorizer.principalOf(call), "Operator");
  return true;
}

function describeRemoval({ state, id }: Operation): string[] {
  const node = peekResource(state, MachineSetNode, id)?.metadata;
  if (node === undefined || node.phase === "running" && !(ANNOTATION_REPLACE in node.annotations)) {
    return [];
  }
  return [
    "its requested removal then continues, and wipes it; to keep it, first run " +
    `"${sh`batuta ctl machine wipe ${id} --cancel`}"`,
  ];
}

/** Names the things that depend on the previous hardware. */
function describeTies({ state, id }: Operation, { metadata }: Resource<typeof Link>): string[] {
  const status = peekResource(state, ClusterMachineConfigStatus, id);
  const volumes = status?.spec.redactedCurrentMachineConfig ? [...appliedOf(status).volumes] : [];
  const locked = volumes.filter(([, { keys }]) =>
    keys.length > 0 && keys.every(({ type }) => type === "nodeID" || type === "tpm")
  ).map(([name]) => name);
  const provider = metadata.labels[LABEL_INFRA_PROVIDER_ID];
  return [
    ...locked.length === 0 ? [] : [
      `the keys of ${listedNames(locked)} come from the previous UUID or TPM, and not from this ` +
      "server, so these volumes may stay locked",
    ],
    ...provider === undefined ? [] : [
      `provider "${provider}" still powers, wipes and deletes the previous hardware`,
    ],
  ];
}
