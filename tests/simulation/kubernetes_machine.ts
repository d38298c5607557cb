// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A simulated machine in a Kubernetes upgrade. A new version is generated, applied and started,
 * with a random delay at each step.
 *
 * @module
 */

import {
  componentsOf,
  desiredComponents,
} from "../../controllers/kubernetes/upgrade/desired_versions.ts";
import type { ResourceType } from "../../lib/cosi/resource.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { type Content, peekResource, putResource, removeResource } from "../../lib/cosi/typed.ts";
import { ClusterMachine, ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../resources/config/machine_config.ts";
import { desiredVersion, KubernetesRollout } from "../../resources/kubernetes/upgrade.ts";
import {
  ANNOTATION_MACHINE_LOCKED,
  LABEL_CLUSTER,
  LABEL_CONNECTED,
  LABEL_CONTROL_PLANE_ROLE,
} from "../../resources/labels.ts";
import { Machine } from "../../resources/machine/machine.ts";
import { Chance } from "./chance.ts";

/** The one cluster. */
export const CLUSTER = "one";

type Versions = ReadonlyMap<string, string>;

/** A machine, with fakes of the controllers that generate and apply its configuration. */
export class KubernetesMachine {
  readonly running = new Map<string, { version: string; isReady: boolean }>();
  isLocked = false;
  isOffline = false;
  #generated: Versions = new Map();
  #applied: Versions = new Map();

  constructor(readonly state: StateCore, readonly id: string, readonly isControlPlane: boolean) {}

  async join(first: string): Promise<void> {
    await this.#put(Machine, { spec: {} });
    await this.#put(ClusterMachine, { spec: { kubernetesVersion: first } });
    await this.#generate(first);
    await this.#apply();
    for (const [app, version] of this.#applied) this.running.set(app, { version, isReady: true });
  }

  leave(): Promise<void> {
    return removeResource(this.state, ClusterMachine, this.id);
  }

  async live(chance: Chance): Promise<void> {
    await this.#put(MachineSetNode, {
      spec: {},
      annotations: this.isLocked ? { [ANNOTATION_MACHINE_LOCKED]: "" } : {},
    });
    await this.#put(ClusterMachineStatus, {
      spec: {},
      labels: this.isOffline ? {} : { [LABEL_CONNECTED]: "" },
    });
    if (chance.happens(0.8)) await this.#generate(this.#generated.get("kubelet") ?? "");
    if (!this.isOffline && !this.isLocked && chance.happens(0.7)) await this.#apply();
    for (const [app, part] of this.running) {
      const version = this.#applied.get(app) ?? "";
      if (part.version !== version) Object.assign(part, { version, isReady: false });
      // The kubelet crashes at patch version .7, and the scheduler at .6.
      const crashes = version.endsWith(
        app === "kubelet" ? ".7" : app === "kube-scheduler" ? ".6" : "-",
      );
      part.isReady ||= !crashes && chance.happens(0.6);
    }
  }

  async #generate(first: string): Promise<void> {
    const { id, isControlPlane } = this;
    const rollout = peekResource(this.state, KubernetesRollout, CLUSTER)?.spec;
    this.#generated = new Map(
      componentsOf(isControlPlane).filter((app) => app !== "kube-proxy").map((
        app,
      ) => [app, rollout ? desiredVersion(rollout, app, id) : first]),
    );
    const components = rollout && desiredComponents(rollout, id, isControlPlane);
    await this.#put(ClusterMachineConfig, {
      spec: {
        data: new TextEncoder().encode(
          `machine: {kubelet: {image: "k:v${this.#generated.get("kubelet")}"}}`,
        ),
        components,
      },
    });
  }

  #apply(): Promise<void> {
    this.#applied = this.#generated;
    const version = peekResource(this.state, ClusterMachineConfig, this.id)?.metadata.version;
    return this.#put(ClusterMachineConfigStatus, {
      spec: { clusterMachineConfigVersion: String(version) },
    });
  }

  #put<T extends ResourceType>(type: T, content: Content<T>): Promise<void> {
    const labels = {
      ...content.labels,
      [LABEL_CLUSTER]: CLUSTER,
      ...(this.isControlPlane && { [LABEL_CONTROL_PLANE_ROLE]: "" }),
    };
    return putResource(this.state, type, { ...content, id: this.id, labels });
  }
}
