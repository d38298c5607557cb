// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The user of the rollout simulations. It writes resources without a plan, so that only the
 * controllers can stop a bad change.
 *
 * @module
 */

import type { MessageInitShape } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { refOf, type ResourceType } from "../../../lib/cosi/resource.ts";
import {
  type Content,
  peekResource,
  putResource,
  removeResource,
} from "../../../lib/cosi/typed.ts";
import { RolloutOperationSchema } from "../../../proto/gen/batuta/change_set_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import {
  ANNOTATION_CLUSTER_LOCKED,
  ANNOTATION_MACHINE_LOCKED,
  LABEL_CLUSTER,
} from "../../../resources/labels.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { RiskAcknowledgement } from "../../../resources/risk/risk.ts";
import { requestedDowngradeId } from "../../../controllers/safety/risk/downgrade.ts";
import { tearDownWithConsent } from "../../../server/changes/wipe_consent.ts";
import { applyPlan, type Client, planWork } from "../server/client.ts";
import type { Machine } from "./machine.ts";
import { CLUSTER, labelsOf, setOf, type World } from "./world.ts";

/** The labels of a resource for the whole cluster. */
export const IN_CLUSTER = { [LABEL_CLUSTER]: CLUSTER };

/** Annotations to set. One that is `undefined` is removed. */
type Annotations = Readonly<Record<string, string | undefined>>;

/** The commands. */
export class RolloutUser {
  readonly client: Client;
  readonly #world: World;

  constructor(world: World, client: Client) {
    this.#world = world;
    this.client = client;
  }

  put<T extends ResourceType>(type: T, id: string, content: Content<T>): Promise<void> {
    return putResource(this.#world.state, type, { id, ...content });
  }

  async delete(type: ResourceType, id: string): Promise<void> {
    const { state } = this.#world;
    if (peekResource(state, type, id) === undefined) return;
    this.#world.command("delete", id);
    // Deletion protection has its own tests.
    if (await tearDownWithConsent(state, refOf(type, id), "plan")) {
      await removeResource(state, type, id);
    }
  }

  /** Changes some fields and annotations, and keeps the others. */
  edit<T extends ResourceType>(
    type: T,
    id: string,
    fields: Content<T>["spec"],
    changed: Annotations = {},
  ): Promise<void> {
    const { metadata, spec } = this.#world.get(type, id);
    const annotations = Object.entries({ ...metadata.annotations, ...changed })
      .filter((entry): entry is [string, string] => entry[1] !== undefined);
    return this.put(type, id, {
      spec: { ...spec, $typeName: undefined, ...fields },
      labels: metadata.labels,
      annotations: Object.fromEntries(annotations),
    });
  }

  patch(id: string, data: string, scope: Readonly<Record<string, string>> = {}): Promise<void> {
    this.#world.command("patch", `${id} ${data.replace(/\s+/g, " ")} ${Object.values(scope)}`);
    return this.put(ConfigPatch, id, { spec: { data }, labels: { ...IN_CLUSTER, ...scope } });
  }

  setVersion(field: "talosVersion" | "kubernetesVersion", version: string): Promise<void> {
    this.#world.command(`set ${field}`, version);
    return this.edit(Cluster, CLUSTER, { [field]: version });
  }

  async abortUpgrade(): Promise<void> {
    this.#world.command("undo the upgrade");
    await this.client.apply(() => ({ case: "upgrade", value: { cluster: CLUSTER, abort: true } }));
  }

  /** Runs a verb of `batuta ctl rollout`, and returns the text of its plan or of its refusal. */
  async rollout(request: MessageInitShape<typeof RolloutOperationSchema>): Promise<string> {
    this.#world.command("rollout", `${request.verb} ${request.target ?? "--all"}`);
    const work = { case: "rollout", value: request } as const;
    const plan = await this.client.read(async (api) => {
      const shown = await planWork(api, work);
      await applyPlan(api, work, shown);
      return shown;
    });
    return plan?.preview?.actions.map(({ text }) => text).join("\n") ?? this.client.refusal;
  }

  /** Sets both strategies of the workers: `Rolling` with or without a `maxParallelism`, or none. */
  setStrategy(strategy: number | "rolling" | "none"): Promise<void> {
    const config = typeof strategy === "number"
      ? { rolling: { maxParallelism: strategy } }
      : undefined;
    const kind = strategy === "none" ? 0 : 1;
    this.#world.command("set the strategy", String(strategy));
    return this.edit(MachineSet, setOf(false), {
      updateStrategy: kind,
      updateStrategyConfig: config,
      upgradeStrategy: kind,
      upgradeStrategyConfig: config,
    });
  }

  /** Sets a version, and accepts that it may be a downgrade, as the commands for one do. */
  async requestVersion(
    field: "talosVersion" | "kubernetesVersion",
    version: string,
  ): Promise<void> {
    const product = field === "talosVersion" ? "Talos" : "Kubernetes";
    await this.put(RiskAcknowledgement, requestedDowngradeId(CLUSTER, product, version), {
      spec: {},
      labels: IN_CLUSTER,
    });
    await this.setVersion(field, version);
  }

  setBudget(budget: number | "unlimited"): Promise<void> {
    this.#world.command("set max-unavailable", String(budget));
    return this.edit(Cluster, CLUSTER, {}, { [SETTINGS.maxUnavailable.key]: String(budget) });
  }

  pause(...exempt: Machine[]): Promise<void> {
    const except = exempt.map(({ id }) => id);
    this.#world.command("pause", except.map((id) => `--except ${id}`).join(" "));
    return this.edit(ClusterMaintenance, CLUSTER, { pause: { except } });
  }

  resume(): Promise<void> {
    this.#world.command("resume");
    return this.edit(ClusterMaintenance, CLUSTER, { pause: undefined });
  }

  /** Opens a maintenance window. The next scheduled one is months away. */
  openWindow(ms: number): Promise<void> {
    this.#world.command("open a window", `for ${ms / 1000} s`);
    return this.edit(ClusterMaintenance, CLUSTER, {
      windows: [{ cron: "0 0 1 6 *", duration: "1h" }],
      openUntil: timestampFromMs(this.#world.nowMs + ms),
    });
  }

  setLock(target: Machine | "cluster", isLocked: boolean): Promise<void> {
    const value = isLocked ? "" : undefined;
    this.#world.command(isLocked ? "lock" : "unlock", target === "cluster" ? target : target.id);
    return target === "cluster"
      ? this.edit(Cluster, CLUSTER, {}, { [ANNOTATION_CLUSTER_LOCKED]: value })
      : this.edit(MachineSetNode, target.id, {}, { [ANNOTATION_MACHINE_LOCKED]: value });
  }

  /** Adds a machine that is in maintenance mode to a set. */
  add({ id }: Machine, isControlPlane: boolean, cluster = CLUSTER): Promise<void> {
    this.#world.command("add", `${id} to ${setOf(isControlPlane, cluster)}`);
    return this.put(MachineSetNode, id, { spec: {}, labels: labelsOf(isControlPlane, cluster) });
  }

  /** Requests a reboot as `cluster reboot` does. */
  async reboot({ id }: Machine): Promise<void> {
    this.#world.command("reboot", id);
    await this.client.send(({ machines }) => machines.reboot({ machine: id, rolling: true }));
  }

  async cancelReboot({ id }: Machine): Promise<void> {
    this.#world.command("undo the reboot", id);
    await this.client.send(({ machines }) => machines.cancelReboot({ machine: id }));
  }

  async uncordon(id: string): Promise<void> {
    this.#world.command("uncordon", id);
    await this.client.send(({ machines }) => machines.uncordon({ machine: id }));
  }

  async takeOutOfService({ id }: Machine): Promise<void> {
    this.#world.command("out-of-service --power-off", id);
    await this.client.send(({ machines }) =>
      machines.takeOutOfService({ machine: id, reason: "new fan", powerOff: true })
    );
  }

  async returnToService(machine: Machine): Promise<void> {
    this.#world.command("return-to-service", machine.id);
    await this.client.send(({ machines }) => machines.returnToService({ machine: machine.id }));
    machine.switchOn();
  }
}
