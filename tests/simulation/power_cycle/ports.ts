// SPDX-License-Identifier: AGPL-3.0-or-later

/** The Talos and Kubernetes APIs of the simulated cluster. Probe pods use the real client. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import type { ConfigPort } from "../../../controllers/lifecycle/apply/cluster_machine_config_status.ts";
import type { UpgradePorts } from "../../../controllers/lifecycle/upgrade/upgrade_calls.ts";
import { readNode } from "../../../adapters/kubernetes/objects.ts";
import type { KubernetesTarget } from "../../../adapters/kubernetes/target.ts";
import { digestOf, PAUSE_IMAGE } from "../../../lab/images/workload_images.ts";
import { BarePodTable } from "../../../lab/kubernetes/bare_pods.ts";
import { sandboxError } from "../../../lab/kubernetes/containerd.ts";
import { admits } from "../../../lab/network/firewall.ts";
import { lookupError } from "../../../lab/network/resolver.ts";
import type { ReadBackPorts } from "../../../server/restore/read_back.ts";
import type { TalosApi } from "../../../talos/api.ts";
import type { ProbeCalls } from "../../../talos/probes.ts";
import type { TalosTarget } from "../../../talos/target.ts";
import { probeClientOf } from "../../support/probe_client.ts";
import { EMPTY_NODES, endpointOf } from "../evidence_ports.ts";
import type { VirtualClock } from "../virtual_clock.ts";
import type { Machine } from "./machine.ts";

const UNREACHABLE = new CodedError("unavailable", "Nobody is there");
const PLAIN_VOLUME = {
  state: "open",
  isEncrypted: false,
  filesystem: "xfs",
  keyTypes: [],
  failedSlots: [],
} as const;
const UNEXPECTED = () => Promise.reject(new TypeError("The simulation does not expect this call"));

/** The machines and what they share. It survives the server. */
export class Nodes {
  readonly pods = new BarePodTable();
  readonly #cordoned = new Set<string>();

  constructor(readonly machines: readonly Machine[], readonly clock: VirtualClock) {
    for (const machine of machines) {
      this.pods.hosts.add({
        address: machine.address,
        documents: () => machine.active.documents,
        nodeName: () => machine.runsServices ? machine.id : undefined,
        sandboxError: () => sandboxError(machine.active.documents),
        pull: (image) => Promise.resolve(machine.active.pullError(image)),
        connects: (address, port) =>
          machines.some((other) => other.address === address && connects(machine, other, port)),
      });
    }
  }

  get controlPlanes(): Machine[] {
    return this.machines.filter(({ isControlPlane }) => isControlPlane);
  }

  advance(): void {
    for (const machine of this.machines) machine.advance(this.clock.nowMs());
    const running = this.controlPlanes.filter(({ runsServices }) => runsServices);
    for (const one of running) {
      one.hasEtcdPeers ||= running.some((other) =>
        other !== one && (connects(one, other, 2380) || connects(other, one, 2380))
      );
    }
  }

  hasEtcd(machine: Machine): boolean {
    return machine.hasEtcdPeers &&
      this.controlPlanes.filter((each) => each.hasEtcdPeers).length > 1;
  }

  servesApi(machine: Machine): boolean {
    return this.hasEtcd(machine) && machine.podError === undefined;
  }

  /** Talos's own readiness, which knows nothing of pods that never started. */
  isReady(machine: Machine): boolean {
    return machine.runsServices && (!machine.isControlPlane || this.hasEtcd(machine));
  }

  /** @param mayFail Throws to simulate a lost message. */
  talos(mayFail: () => void, note: (text: string) => void, seesRendering: boolean) {
    const call = <T>({ machineId, boot }: TalosTarget, does: (machine: Machine) => T): Promise<T> =>
      Promise.try(() => {
        mayFail();
        const machine = this.machines.find(({ id }) => id === machineId);
        if (!machine?.isReachable || machine.boot !== boot) throw UNREACHABLE;
        const answer = does(machine);
        mayFail();
        return answer;
      });
    const reboot = (target: TalosTarget) =>
      call(target, (machine) => {
        note(`${machine.id} reboots`);
        machine.reboot(this.clock.nowMs());
      });
    const onEtcd = <T>(target: TalosTarget, does: (machine: Machine) => T) =>
      call(target, (machine) => {
        if (!machine.isControlPlane || !machine.runsServices) throw UNREACHABLE;
        return does(machine);
      });
    const memberIdOf = (machine: Machine) => BigInt(this.machines.indexOf(machine) + 1);
    const calls:
      & ConfigPort
      & ProbeCalls
      & UpgradePorts["talos"]
      & ReadBackPorts["talos"]
      & Pick<TalosApi, "readVolumes"> = {
        readConfiguration: (target) => call(target, ({ active }) => active.text),
        tryConfiguration: (target) => call(target, () => "atOnce" as const),
        applyConfiguration: (target, data, { trialMs = Infinity } = {}) =>
          call(target, (machine) => {
            note(`${machine.id} ${trialMs === Infinity ? "gets" : "tries"} a configuration`);
            machine.apply(new TextDecoder().decode(data), this.clock.nowMs() + trialMs);
            return "atOnce" as const;
          }),
        reboot,
        readComponents: (target) =>
          call(target, (machine) => ({
            ...machine.readComponents(this.servesApi(machine)),
            ...!seesRendering && { podFiles: undefined },
          })),
        etcdStatus: (target) =>
          onEtcd(target, (machine) => ({
            memberId: memberIdOf(machine),
            leader: this.hasEtcd(machine) ? 1n : 0n,
            isLearner: false,
            errors: [],
          })),
        etcdMembers: (target) =>
          onEtcd(target, () =>
            this.controlPlanes.map((each) => (
              { id: memberIdOf(each), hostname: each.id, isLearner: false, peerUrls: [] }
            ))),
        probeDns: (target, host) =>
          call(target, ({ active }) => lookupError(active.documents, host || "any.example") ?? ""),
        probeTime: (target) => call(target, ({ active }) => active.timeError ?? ""),
        probeRegistry: (target, name) => call(target, ({ active }) => active.pullError(name) ?? ""),
        listPodImages: (target) => call(target, () => [`${PAUSE_IMAGE}@${digestOf(PAUSE_IMAGE)}`]),
        version: (target) =>
          call(target, ({ version }) => ({ tag: `v${version}`, arch: "", platform: "" })),
        readMembership: (target) =>
          call(target, (machine) => {
            const isControlPlane = this.controlPlanes.includes(machine);
            return { isControlPlane, etcdMemberId: isControlPlane ? memberIdOf(machine) : 0n };
          }),
        readSchematicId: () => Promise.resolve(""),
        readVolumes: (target) =>
          call(target, () => new Map(["STATE", "EPHEMERAL"].map((id) => [id, PLAIN_VOLUME]))),
        readDisks: () => Promise.resolve([]),
        pullInstaller: (target) => call(target, () => {}),
        dropFallback: (target) => call(target, () => {}),
        replaceSystem: (target, { image }) =>
          call(target, (machine) => {
            machine.nextVersion = image.replace(/.*:v?/, "");
            return { kind: "installed" } as const;
          }),
        bootNewSystem: reboot,
        etcdStorageVersion: UNEXPECTED,
        enableEtcdDowngrade: UNEXPECTED,
        cancelEtcdDowngrade: UNEXPECTED,
        etcdLeave: UNEXPECTED,
        etcdRemoveMember: UNEXPECTED,
        reset: UNEXPECTED,
      };
    return calls;
  }

  kubernetes(mayFail: () => void) {
    const answers = ({ endpoints }: KubernetesTarget): boolean =>
      this.controlPlanes.some((each) =>
        each.isReachable && this.servesApi(each) && endpoints.includes(endpointOf(each.id))
      );
    return {
      ...EMPTY_NODES,
      ...probeClientOf(this.pods, (target) => {
        mayFail();
        if (!answers(target)) throw UNREACHABLE;
      }),
      readNodeAddress: (_target: KubernetesTarget, node: string) =>
        Promise.resolve(this.machines.find(({ id }) => id === node)?.address ?? ""),
      health: (target: KubernetesTarget) =>
        Promise.resolve({ isReady: answers(target), reason: "connection refused" }),
      readNodeEvidence: UNEXPECTED,
      getFromService: UNEXPECTED,
      listNodes: () =>
        Promise.resolve(
          this.machines.map(({ id }) =>
            readNode({ metadata: { name: id }, spec: { unschedulable: this.#cordoned.has(id) } })
          ),
        ),
      setUnschedulable: (_target: KubernetesTarget, node: string, isCordoned: boolean) =>
        Promise.resolve(void this.#cordoned[isCordoned ? "add" : "delete"](node)),
    };
  }
}

/** Whether one machine can open a new connection to another. */
export function connects(from: Machine, to: Machine, port: number): boolean {
  return to.isUp && admits(to.active.documents, from.address, port);
}
