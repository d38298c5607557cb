// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The controller that rotates the Talos CA or the Kubernetes CA of a cluster, step by step.
 *
 * It applies nothing itself. The cluster's secrets follow the stored step, machine configurations
 * follow the secrets, and the normal rollout applies them.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { about, messageOf, type Reason, subjectsOf } from "../../../lib/base/reason.ts";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { type FactsOf, narrowed, one } from "../../../lib/cosi/inputs.ts";
import type { Plan } from "../../../lib/cosi/plan.ts";
import { instantMs, type Metadata, type Resource, writtenMs } from "../../../lib/cosi/resource.ts";
import {
  RotationStep,
  StartedRotationSchema,
} from "../../../proto/gen/batuta/controller_state_pb.ts";
import { PodRestartStatusSpec_Phase as PodPhase } from "../../../proto/gen/batuta/rotation_pb.ts";
import {
  SecretRotationSpec_Component as Component,
  SecretRotationSpec_Status as Status,
} from "../../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  ClusterBootstrapStatus,
  ClusterTaint,
} from "../../../resources/cluster/cluster_statuses.ts";
import {
  ClusterConfigVersion,
  ClusterSecret,
} from "../../../resources/cluster/cluster_identity.ts";
import { isKubernetesUpgrading, KubernetesRollout } from "../../../resources/kubernetes/upgrade.ts";
import { storedReason } from "../../../resources/reasons/catalogue.ts";
import { ClusterReason } from "../../../resources/reasons/cluster.ts";
import { OperationReason } from "../../../resources/reasons/operation.ts";
import {
  ClusterSecretsRotationStatus,
  PodRestartStatus,
  RotateKubernetesCA,
  RotateTalosCA,
  SecretRotation,
} from "../../../resources/rotation/rotation.ts";
import {
  bundleOfSecrets,
  CA_ORGANIZATIONS,
  type RotatableCa,
} from "../../../talos/config/secrets/bundle.ts";
import { parseContract } from "../../../talos/config/contract.ts";
import { rotatedKindOf } from "../../../talos/config/secrets/key_kinds.ts";
import type { KeyKind } from "../../../talos/config/secrets/keys.ts";
import { CA_LIFETIME_MS, caKindOf, createCa } from "../../../talos/config/secrets/pki.ts";
import type { TeardownPort } from "../../shared/teardown_port.ts";
import { BLOCKER_SOURCES, findBlockers, type VerificationPorts } from "./blockers.ts";
import {
  CLOCK_LEEWAY_MS,
  rotationOf,
  type Step,
  stepsOf,
  storedPair,
} from "../../shared/rotation_steps.ts";
import { findHold } from "../../../resources/maintenance/hold.ts";
import { isTalosUpgrading } from "../../../resources/talos/talos_version.ts";
import { validityOf } from "../../../lib/base/clock.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { whyNoRotation } from "../../../resources/rotation/unknown_talos.ts";
import { describeAbsentMember } from "../../../resources/rotation/absent_members.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { CLUSTER_HOLDS } from "../../shared/holds.ts";
import { type FailedMachine, FAILURE_SOURCES, listFailedMachines } from "./failed_machines.ts";
import { TALOS_UPGRADE_STATE } from "../../shared/rollout_inputs.ts";
import { hasStoppedDrain } from "../../rollout/drain/decision.ts";
import { ClusterDrainStatus } from "../../../resources/maintenance/disruption.ts";

const INPUTS = {
  os: one(RotateTalosCA),
  k8s: one(RotateKubernetesCA),
  current: one(SecretRotation),
  shown: one(ClusterSecretsRotationStatus),
  secrets: one(ClusterSecret),
  contract: one(ClusterConfigVersion),
  bootstrap: one(ClusterBootstrapStatus),
  holds: CLUSTER_HOLDS,
  talos: TALOS_UPGRADE_STATE,
  rollout: one(KubernetesRollout),
  drains: narrowed(ClusterDrainStatus, hasStoppedDrain),
  taint: one(ClusterTaint),
  pods: one(PodRestartStatus),
  sources: BLOCKER_SOURCES,
  failures: FAILURE_SOURCES,
};

interface RotationFacts extends FactsOf<typeof INPUTS> {
  readonly blockers: readonly Reason[];
  /** Read only when a step is complete, and another follows. */
  readonly failed: readonly FailedMachine[];
  /** Read only while a rotation waits to begin. */
  readonly absence: Reason | undefined;
  /** Why a rotation that waits to begin never will. */
  readonly refusal: string | undefined;
  readonly nowMs: number;
}

interface NewCa {
  readonly name: RotatableCa;
  readonly kind: KeyKind;
}

/** The action generates a new CA, or removes the cluster's break-glass taint. */
type RotationPlan = Plan<typeof SecretRotation, NewCa | "untaint">;

const AUTHORITIES = [
  { name: "os", component: Component.TALOS_CA },
  { name: "k8s", component: Component.KUBERNETES_CA },
] as const;

/** The polling interval, in ms. A machine that becomes reachable triggers no reconciliation. */
const REQUEUE_MS = 2_000;
/** The polling interval for a step without progress, which can last for days. */
const SLOW_REQUEUE_MS = 20_000;
const NAMED_BLOCKERS = 10;

export function secretRotationController(
  ports: VerificationPorts & { readonly teardown: TeardownPort },
): Controller {
  const { clock, teardown } = ports;
  return defineController({
    name: "rotation.SecretRotationController",
    primary: Cluster,
    inputs: INPUTS,
    output: SecretRotation,
    gather: async (cluster, reader, options) => {
      const rotation = rotationOf(options.inputs.current);
      const blockers = rotation === undefined
        ? []
        : await findBlockers(cluster, rotation, reader, { ...ports, signal: options.signal });
      const isRequested = rotation === undefined &&
        AUTHORITIES.some(({ name }) => findNewRequest(name, options.inputs));
      const labels = { [LABEL_CLUSTER]: cluster.metadata.id };
      const members = isRequested ? await reader.list(ClusterMachineStatus, { labels }) : [];
      const hasNextStep = rotation !== undefined &&
        stepsOf(rotation.authority, rotation.step).length > 0;
      const failed = hasNextStep && blockers.length === 0
        ? await listFailedMachines(cluster.metadata.id, reader)
        : [];
      const refusal = isRequested
        ? whyNoRotation(cluster, await reader.list(ClusterMachineConfigStatus, { labels }))
        : undefined;
      return { blockers, failed, absence: findAbsence(members), refusal, nowMs: clock.nowMs() };
    },
    plan: planSecretRotation,
    act: async ({ metadata: { id } }, action, { signal }) => {
      if (action === "untaint") return await teardown.tearDown(ClusterTaint, [id], { signal });
      const validity = validityOf(clock, CA_LIFETIME_MS, CLOCK_LEEWAY_MS);
      const { name, kind } = action;
      const made = await createCa({ kind, organization: CA_ORGANIZATIONS[name], ...validity });
      return { extraCerts: { [name]: storedPair(made) } };
    },
  });
}

function findAbsence(
  members: readonly Resource<typeof ClusterMachineStatus>[],
): Reason | undefined {
  return members.flatMap((member) => {
    const absence = describeAbsentMember([member]);
    return absence ? about(OperationReason.CARotationBlocked(absence), [member.metadata.id]) : [];
  })[0];
}

function planSecretRotation(cluster: Resource<typeof Cluster>, facts: RotationFacts): RotationPlan {
  const { current, shown } = facts;
  const rotation = rotationOf(current);
  if (current === undefined || rotation === undefined) return planBeginning(cluster, facts);
  const { authority, step } = rotation;
  const podWait = authority === "k8s" && facts.blockers.length === 0
    ? findPodWait(step, facts)
    : undefined;
  const awaitsPods = podWait !== undefined;
  // The pod restarts come before the failures, because they may end them.
  const failures = facts.failed.map(({ id, message }) =>
    about(OperationReason.CARotationBlocked(message), [id])
  );
  const blockers = awaitsPods ? [podWait] : [...facts.blockers, ...failures];
  const at = (
    { name: rotationStep, phase }: Step,
    blockers = "",
  ) => ({
    kind: "write",
    spec: { ...current.spec, phase, rotationStep, blockers, awaitsPods },
  } as const);
  const [first] = blockers;
  if (first !== undefined) {
    const more = blockers.length - NAMED_BLOCKERS;
    const message = blockers.slice(0, NAMED_BLOCKERS).map(messageOf).join("; ") +
      (more > 0 ? `; and ${more} more` : "");
    // The restarts go on during a pause, and may stall for a reason of their own.
    const isRestarting = awaitsPods && step.name === RotationStep.ISSUE_FIRST &&
      facts.pods?.spec.phase === PodPhase.RESTARTING;
    const waiting = findHold(facts.holds, isRestarting ? "finishRotation" : "startOperation", {
      nowMs: facts.nowMs,
      operation: "rotation",
    })?.blocker ??
      about(
        { ...first, message },
        blockers.filter(({ code }) => code === first.code).flatMap((each) =>
          subjectsOf(each, "machine")
        ),
      );
    const isStill = waiting.message === current.spec.blockers &&
      facts.nowMs - writtenMs(current.metadata) > SLOW_REQUEUE_MS;
    return {
      ...at(step, waiting.message),
      waiting,
      retryAfterMs: isStill ? SLOW_REQUEUE_MS : REQUEUE_MS,
    };
  }
  // Stay in each phase until its status is published, so that a waiting client sees the rotation.
  if (shown?.spec.phase !== step.phase) return at(step);
  const [next] = stepsOf(authority, step);
  // Clearing the spec deletes the private key of the old CA.
  const ended = { kind: "write", spec: { started: current.spec.started } } as const;
  return { ...(next === undefined ? ended : at(next)), retryAfterMs: 0 };
}

/** The control planes switch after the probes' baseline, and the workers after the restarts. */
function findPodWait({ name }: Step, { current, pods }: RotationFacts): Reason | undefined {
  const own = pods?.spec.rotation === (current?.spec.started.k8s?.request ?? "")
    ? pods.spec
    : undefined;
  const needed = name === RotationStep.ACCEPT ? PodPhase.PREPARED : PodPhase.DONE;
  if (own !== undefined && own.phase >= needed) return undefined;
  return own?.reason
    ? storedReason(own.reasonCode, own.reason)
    : OperationReason.CARotationInProgress("preparing the restart of the system pods");
}

function planBeginning(cluster: Resource<typeof Cluster>, facts: RotationFacts): RotationPlan {
  const { current, secrets, contract, taint, nowMs } = facts;
  const started = current?.spec.started ?? {};
  const idle = { kind: "write", spec: { started, refusal: current?.spec.refusal ?? "" } } as const;
  for (const { name, component } of AUTHORITIES) {
    const request = findNewRequest(name, facts);
    if (request === undefined) continue;
    if (facts.refusal !== undefined) {
      // A request that only waited would begin unasked, after an upgrade of the server.
      const last = create(StartedRotationSchema, started[name]);
      const spec = {
        started: { ...started, [name]: { ...last, refusedRequest: request } },
        refusal: `The CA rotation was refused: the cluster ${facts.refusal}`,
      };
      return { ...idle, spec, retryAfterMs: 0 };
    }
    const waiting = whyNotYet(cluster, facts);
    if (waiting !== undefined || secrets === undefined || contract === undefined) {
      const reason = waiting ?? ClusterReason.WaitingForDependency("the cluster's secrets");
      const spec = { started, blockers: reason.message };
      return { ...idle, spec, waiting: reason, retryAfterMs: SLOW_REQUEUE_MS };
    }
    const [first] = stepsOf(name);
    if (first === undefined) throw new TypeError(`The rotation of the ${name} CA has no steps`);
    const old = bundleOfSecrets(secrets.spec).certs[name];
    const certs = { [name]: storedPair(old) };
    const kind = rotatedKindOf(name, caKindOf(old.crt), parseContract(contract.spec.version));
    return {
      kind: "write",
      spec: {
        status: Status.IN_PROGRESS,
        phase: first.phase,
        component,
        certs,
        rotationStep: first.name,
        started: { ...started, [name]: { request, time: timestampFromMs(nowMs) } },
      },
      action: { name, kind },
    };
  }
  if (current === undefined) return { kind: "destroy", reason: "no rotation was asked for" };
  const issuedMs = instantMs(taint?.spec.lastIssued);
  const isClean = AUTHORITIES.every(({ name }) => instantMs(started[name]?.time) > issuedMs);
  return taint?.metadata.phase === "running" && isClean ? { ...idle, action: "untaint" } : idle;
}

/** The request for a CA whose rotation has not begun. */
function findNewRequest(name: RotatableCa, facts: FactsOf<typeof INPUTS>): string | undefined {
  const request = nameOfRequest(facts[name]?.metadata, facts.shown?.metadata);
  const last = facts.current?.spec.started[name];
  return request === last?.request || request === last?.refusedRequest ? undefined : request;
}

/**
 * Identifies a rotation request. A request that is older than the status is ignored: it was for an
 * earlier cluster with this name, or for a release without CA rotation.
 */
function nameOfRequest(request?: Metadata, status?: Metadata): string | undefined {
  if (request?.phase !== "running" || status === undefined) return undefined;
  const askedMs = writtenMs(request);
  return askedMs < instantMs(status.created) ? undefined : `${askedMs}/${request.version}`;
}

function whyNotYet(
  cluster: Resource<typeof Cluster>,
  facts: RotationFacts,
): Reason | undefined {
  const queued = OperationReason.CARotationInProgress;
  if (facts.bootstrap?.spec.bootstrapped !== true) {
    return queued("the cluster is not bootstrapped yet");
  }
  if (isTalosUpgrading(cluster, facts.talos)) {
    return queued("waiting for the Talos upgrade to finish");
  }
  if (isKubernetesUpgrading(facts.rollout?.spec)) {
    return queued("waiting for the Kubernetes upgrade to finish");
  }
  // No drain waits for replicas during a rotation.
  if (hasStoppedDrain(facts.drains?.spec)) {
    return queued("waiting for a drain that a replica has stopped");
  }
  if (facts.absence !== undefined) return facts.absence;
  return findHold(facts.holds, "startOperation", { nowMs: facts.nowMs })?.blocker;
}
