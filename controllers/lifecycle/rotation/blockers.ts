// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Finds what prevents a CA rotation from moving to its next step.
 *
 * An applied configuration is not enough. Before the old CA is dropped, each machine or API server
 * must accept credentials from the new CA on a new connection.
 *
 * @module
 */

import type { Clock } from "../../../lib/base/clock.ts";
import { formatError } from "../../../lib/base/errors.ts";
import { about, type Reason } from "../../../lib/base/reason.ts";
import { Secret } from "../../../lib/base/redact.ts";
import {
  type FactsOf,
  group,
  many,
  one,
  quiet,
  type ReaderOf,
  readInputs,
  unread,
} from "../../../lib/cosi/inputs.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import type { KubernetesApi } from "../../../adapters/kubernetes/api.ts";
import { RotationStep } from "../../../proto/gen/batuta/controller_state_pb.ts";
import {
  ClusterMachine,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import { ClusterSecret } from "../../../resources/cluster/cluster_identity.ts";
import { LoadBalancerConfig } from "../../../resources/cluster/cluster_endpoint.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import { LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE } from "../../../resources/labels.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { OperationReason } from "../../../resources/reasons/operation.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { TalosConfig } from "../../../resources/talos/talos_session.ts";
import { bundleOfSecrets, trustedCaPem } from "../../../talos/config/secrets/bundle.ts";
import { issueTalosClientCertificate } from "../../../talos/config/secrets/certificates.ts";
import { pemToBase64 } from "../../../talos/config/secrets/pem.ts";
import type { TalosTarget } from "../../../talos/target.ts";
import type { OpenDedicatedSession } from "../../../talos/dedicated_session.ts";
import { TARGET } from "../../shared/talos_target.ts";
import { CLOCK_LEEWAY_MS, type Rotation, stepOf } from "../../shared/rotation_steps.ts";
import { hashConfig } from "../../config/config_hash.ts";
import { describeAbsentMember } from "../../../resources/rotation/absent_members.ts";
import { whyDown } from "../../safety/evidence/why_down.ts";
import { machineLockOf } from "../../safety/guards/slot_state.ts";

/** The dependencies that verify the new CA. */
export interface VerificationPorts {
  readonly clock: Clock;
  readonly visit: OpenDedicatedSession<unknown>;
  readonly kubernetes: Pick<KubernetesApi, "health">;
}

const OF_MACHINE = {
  machine: one(Machine),
  node: one(MachineSetNode),
  config: one(ClusterMachineConfig),
  applied: one(ClusterMachineConfigStatus),
  status: one(ClusterMachineStatus),
  target: TARGET,
};

const OF_CLUSTER = {
  secrets: one(ClusterSecret),
  credentials: one(TalosConfig),
  balancer: quiet(one(LoadBalancerConfig)),
  members: quiet(many(ClusterMachine, LABEL_CLUSTER)),
  applied: unread(many(ClusterMachineConfigStatus, LABEL_CLUSTER)),
  machines: unread(quiet(group(OF_MACHINE))),
};

/** Lets a `gather` call {@linkcode findBlockers}. Nothing is read between rotations. */
export const BLOCKER_SOURCES = unread(group(OF_CLUSTER));

/** The number of concurrent verification connections. */
const PROOFS_AT_ONCE = 16;

/** Why the step is not complete, blockers first; empty when it is. */
export async function findBlockers(
  cluster: Parameters<typeof TARGET.read>[0],
  rotation: Rotation,
  reader: ReaderOf<typeof OF_CLUSTER>,
  { signal, ...ports }: VerificationPorts & { readonly signal: AbortSignal },
): Promise<Reason[]> {
  const { secrets, credentials, balancer, members } = await readInputs(OF_CLUSTER, cluster, reader);
  if (
    secrets === undefined || stepOf(secrets) !== rotation.step ||
    credentials?.spec.ca !== pemToBase64(trustedCaPem(bundleOfSecrets(secrets.spec), "os"))
  ) return [OperationReason.CARotationInProgress("the server's own credentials are being issued")];
  const { name } = rotation.step;
  const areWorkersBehind = [
    RotationStep.ACCEPT_FIRST,
    RotationStep.ISSUE_FIRST,
    RotationStep.DROP_CONTROL_PLANES,
  ].includes(name);
  const blockers: Reason[] = [];
  const targets: TalosTarget[] = [];
  for (const member of members) {
    const { labels } = member.metadata;
    const facts = await readInputs(OF_MACHINE, member, reader);
    const why = whyBehind(member, facts, rotation, ports.clock.nowMs());
    const isAsked = !areWorkersBehind || LABEL_CONTROL_PLANE_ROLE in labels;
    // Pods lose the Kubernetes API in this step, so a worker that is down must not delay their restart.
    if (why !== undefined && (isAsked || rotation.authority === "os")) blockers.push(why);
    if (isAsked && facts.target !== undefined) targets.push(facts.target);
  }
  if (blockers.length > 0) return blockers.sort((a, b) => orderOf(a) - orderOf(b));
  const accepted = name === RotationStep.ACCEPT_FIRST || name === RotationStep.ACCEPT
    ? rotation.old.crt
    : "";
  if (rotation.authority === "os") {
    const refusals = await askMachines(targets, rotation, accepted, ports, signal);
    return refusals.map((text) => OperationReason.CARotationInProgress(text));
  }
  const authority = { crt: rotation.next.crt, key: new Secret(rotation.next.key) };
  for (const endpoint of balancer?.spec.endpoints ?? []) {
    const target = { cluster: cluster.metadata.id, endpoints: [endpoint], authority, accepted };
    const { isReady, reason } = await ports.kubernetes.health(target, { signal });
    if (!isReady) {
      blockers.push(
        OperationReason.CARotationInProgress(
          `the API server at ${endpoint} does not accept the new CA yet (${reason})`,
        ),
      );
    }
  }
  return blockers;
}

function orderOf({ code, severity }: Reason): number {
  return severity !== "progress" ? 0 : code === RolloutReason.WaitingForRolloutSlot.code ? 2 : 1;
}

function whyBehind(
  { metadata }: Resource<typeof ClusterMachine>,
  { machine, node, config, applied, status }: FactsOf<typeof OF_MACHINE>,
  { step, authority }: Rotation,
  nowMs: number,
): Reason | undefined {
  const blocked = (text: string) =>
    about(OperationReason.CARotationBlocked(`machine ${metadata.id} ${text}`), [metadata.id]);
  const pending = (text: string) =>
    about(OperationReason.CARotationInProgress(`machine ${metadata.id} ${text}`), [metadata.id]);
  const queued = {
    ...RolloutReason.WaitingForRolloutSlot(),
    message: `machine ${metadata.id} waits for a rollout slot`,
  };
  if (machine?.spec.connected !== true) {
    const absence = status && describeAbsentMember([status]);
    if (absence !== undefined) {
      return about(OperationReason.CARotationBlocked(absence), [metadata.id]);
    }
    const isRebooting = status && !status.spec.isRemoved &&
      whyDown(status.spec, nowMs) === "ordered";
    return isRebooting
      ? pending("is rebooting")
      : blocked("is disconnected: bring it back, or remove it from the cluster and release it");
  }
  // A leaving machine gets no new configuration, and its reset needs credentials that it trusts.
  if (metadata.phase !== "running" || applied?.spec.removal) {
    return pending("has to leave the cluster first");
  }
  // Omit the error texts: they may quote patches, which not every reader of this status may see.
  if (config?.spec.generationError) {
    return blocked("has config patches that produce an invalid configuration");
  }
  if (config === undefined || stepOf(config) !== step) return queued;
  if (applied?.spec.applyingSha256 || applied?.spec.gate) {
    return pending("is applying its configuration");
  }
  const sha256 = hashConfig(config.spec.data, applied?.spec);
  if (applied?.spec.clusterMachineConfigSha256 !== sha256) {
    if (applied?.spec.lastConfigError) return blocked("refuses its configuration");
    const isLocked = machineLockOf(node?.metadata) !== undefined;
    return isLocked ? blocked("is locked: unlock it") : queued;
  }
  return authority === "k8s" && status?.spec.ready !== true ? pending("is not ready") : undefined;
}

async function askMachines(
  targets: readonly TalosTarget[],
  { step, old, next }: Rotation,
  accepted: string,
  { clock, visit }: VerificationPorts,
  signal: AbortSignal,
): Promise<string[]> {
  /** Returns a function that connects with a client certificate from one CA. */
  const clientOf = async (ca: Rotation["next"]) => {
    const { crt, key } = await issueTalosClientCertificate(ca, {
      roles: ["os:reader"],
      nowMs: clock.nowMs() - CLOCK_LEEWAY_MS,
      lifetimeMs: 24 * CLOCK_LEEWAY_MS,
    });
    const credentials = { ca: next.crt + accepted, crt, key: new Secret(key) };
    return async (target: TalosTarget): Promise<void> =>
      (await visit({ ...target, credentials }, signal))[Symbol.dispose]();
  };
  const connect = await clientOf(next);
  // Workers copy the trusted CAs from control planes, so those must have dropped the old CA.
  const connectWithOld = step.name === RotationStep.DROP_CONTROL_PLANES
    ? await clientOf(old)
    : undefined;
  const blockers: string[] = [];
  for (let at = 0; at < targets.length && blockers.length === 0; at += PROOFS_AT_ONCE) {
    await Promise.all(
      targets.slice(at, at + PROOFS_AT_ONCE).map(async (target) => {
        const machine = `machine ${target.machineId}`;
        if (await connectWithOld?.(target).then(() => true, () => false)) {
          blockers.push(`${machine} still accepts the old CA`);
        }
        await connect(target).catch((error) =>
          blockers.push(`${machine} does not accept the new CA yet (${formatError(error)})`)
        );
      }),
    );
  }
  return blockers.sort();
}
