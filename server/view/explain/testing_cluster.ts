// SPDX-License-Identifier: AGPL-3.0-or-later

/** A stored cluster in which tests stage incidents. @module */

import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import type { EtcdHealth } from "../../../controllers/safety/etcd/etcd_health.ts";
import type { Reason } from "../../../lib/base/reason.ts";
import type { Ref, ResourceType } from "../../../lib/cosi/resource.ts";
import { RawResource } from "../../../lib/cosi/state/raw_resource.ts";
import { type Content, draftOf, newMetadata } from "../../../lib/cosi/typed.ts";
import type { Obstacle } from "../../../proto/gen/batuta/view_pb.ts";
import { ClusterMachineStatusSpec_Stage as Stage } from "../../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  ClusterMachine,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import * as label from "../../../resources/labels.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { MachineReason } from "../../../resources/reasons/machine.ts";
import { ControllerWait, LABEL_ITEM_ID } from "../../../resources/system/controller_wait.ts";
import { Controller } from "../../../resources/system/meta.ts";
import { explainCluster } from "./cluster.ts";
import { viewOf } from "./testing.ts";

const NAMES = ["cp-1", "cp-2", "cp-3", "worker-1", "worker-2"] as const;
type Name = typeof NAMES[number];

/** Every stored resource is five minutes old. */
export const NOW_MS = 300_000;
const NOT_READY = MachineReason.MachineNotReady("services: etcd not healthy");
const UNREACHABLE: EtcdHealth = "the machine is unreachable";
const CONDITIONS = {
  ready: { stage: Stage.RUNNING, etcd: "healthy" },
  unhealthy: { stage: Stage.RUNNING, etcd: "etcd is not healthy" },
  withoutKubelet: { stage: Stage.RUNNING, etcd: "healthy" },
  silent: { stage: Stage.RUNNING, etcd: "the health of etcd is not known yet" },
  disconnected: { stage: Stage.RUNNING, etcd: UNREACHABLE },
  off: { stage: Stage.SHUTTING_DOWN, etcd: UNREACHABLE },
  rebooting: { stage: Stage.REBOOTING, etcd: UNREACHABLE },
} as const;

/** The UUID of a machine. */
export function idOf(name: Name): string {
  return `1d4f0c6e-0000-4000-8000-00000000000${NAMES.indexOf(name)}`;
}

/** The cluster "prod", with three control planes and two workers from machine classes. */
export class StagedCluster {
  readonly #resources = new Map<string, RawResource>();

  constructor(conditions: Partial<Record<Name, keyof typeof CONDITIONS>> = {}) {
    const kindOf = ({ namespace, type }: ResourceType) => ({ namespace, type });
    const inputs = [{ kind: kindOf(ClusterMachine), rule: "byLabel", label: label.LABEL_CLUSTER }];
    this.put(Cluster, "prod", { spec: {} });
    this.put(Controller, "status", { spec: { primary: kindOf(Cluster), inputs } });
    for (const name of NAMES) this.#putMachine(name, conditions[name] ?? "ready");
  }

  #putMachine(hostname: Name, condition: keyof typeof CONDITIONS): void {
    const [id, { stage, etcd }] = [idOf(hostname), CONDITIONS[condition]];
    const [connected, ready] = [etcd !== UNREACHABLE, condition === "ready"];
    const role = hostname.startsWith("cp")
      ? label.LABEL_CONTROL_PLANE_ROLE
      : label.LABEL_WORKER_ROLE;
    const labels = { [role]: "", [label.LABEL_FROM_CLASS]: "" };
    const annotations = {
      [label.ANNOTATION_WAS_READY]: "",
      [label.ANNOTATION_ETCD_HEALTH]: etcd,
      [label.ANNOTATION_NOT_READY_REASON]: NOT_READY.message,
    };
    this.put(MachineStatus, id, {
      labels,
      spec: { connected, cluster: "prod", network: { hostname } },
    });
    this.put(MachineSetNode, id, { labels, spec: {} });
    this.put(ClusterMachine, id, { labels, spec: {} });
    this.put(ClusterMachineStatus, id, {
      labels,
      annotations,
      spec: {
        stage,
        ready,
        configUpToDate: true,
        ...condition === "silent" && { silentSince: {} },
      },
    });
    if (!ready) this.wait(connected ? NOT_READY : MachineReason.MachineDisconnected(), hostname);
  }

  put<T extends ResourceType>(type: T, id: string, content: Content<T>): this {
    const labels = { [label.LABEL_CLUSTER]: "prod", ...content.labels };
    const { metadata, protoSpec } = draftOf(type, newMetadata(type, id), { ...content, labels });
    this.#resources.set(`${type.type} ${id}`, new RawResource(metadata, protoSpec));
    return this;
  }

  /** Lets a controller wait at a machine, or else at the cluster. */
  wait(
    { code, severity, message, subjects = [] }: Reason,
    machine?: Name,
    state = "waiting",
    blockers: Ref[] = [],
  ): this {
    const [itemType, itemId] = machine
      ? [ClusterMachine.type, idOf(machine)]
      : [Cluster.type, "prod"];
    return this.put(ControllerWait, `${code}/${itemId}`, {
      labels: { [LABEL_ITEM_ID]: itemId },
      spec: {
        itemType,
        itemId,
        state,
        code,
        severity,
        reason: message,
        subjects: [...subjects],
        blockers,
        since: timestampFromMs(1_000),
      },
    });
  }

  explain(setBackMs = 0): Promise<Obstacle[]> {
    return explainCluster(viewOf([...this.#resources.values()]), "prod", NOW_MS - setBackMs);
  }
}
