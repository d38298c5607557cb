// SPDX-License-Identifier: AGPL-3.0-or-later

/** The controllers of notifications on a virtual clock with the real scan, and the resources that their tests write. @module */

import { create, type MessageInitShape } from "@bufbuild/protobuf";
import { virtualClock } from "../../../lib/base/testing_clock.ts";
import type { Expiry } from "../../../controllers/fleet/alerts/server.ts";
import { configOf } from "../../changes/inline_notification_target.ts";
import { Outbox } from "../../../controllers/fleet/notifications/outbox.ts";
import { silenceStatusController } from "../../../controllers/fleet/notifications/silence_status.ts";
import { targetStatusController } from "../../../controllers/fleet/notifications/target_status.ts";
import { type Runtime, startRuntime } from "../../../lib/cosi/engine/runtime.ts";
import type { ItemWait } from "../../../lib/cosi/engine/waits.ts";
import type { ResourceType } from "../../../lib/cosi/resource.ts";
import { createState, type StateCore } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { untilIdle } from "../../../lib/cosi/testing_until.ts";
import { type Content, peekResource, putResource } from "../../../lib/cosi/typed.ts";
import {
  type NotificationMessageSpec,
  type NotificationProblem,
  NotificationSettingsSchema,
} from "../../../proto/gen/batuta/notification_pb.ts";
import {
  ClusterMachineStatusSpec_Stage as Stage,
  ClusterStatusSpec_Phase as Phase,
} from "../../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterStatus } from "../../../resources/cluster/cluster_statuses.ts";
import {
  ANNOTATION_WAS_READY,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { Machine, MachineStatus } from "../../../resources/machine/machine.ts";
import {
  NotificationTarget,
  NotificationTargetStatus,
} from "../../../resources/notifications/notifications.ts";
import { TalosSessionStatus } from "../../../resources/talos/talos_session.ts";
import { putCredential } from "../../changes/credentials.ts";
import { shareFleet } from "../../view/fleet/table.ts";
import { createScan, type Scan } from "../../../controllers/fleet/alerts/scan.ts";
import { listNotifications } from "./list.ts";
import { titleOf } from "./text.ts";
import { readOpenProblems } from "../../view/explain/open_problems.ts";

/** The settings of a target under test. */
export type Settings = Omit<MessageInitShape<typeof NotificationSettingsSchema>, "$typeName">;

interface MachineOptions {
  readonly cluster?: string;
  readonly connected?: boolean;
  readonly ready?: boolean;
  readonly stage?: Stage;
  readonly isControlPlane?: boolean;
}

/** One minute in ms. */
export const MINUTE = 60_000;

const WAS_READY = { [ANNOTATION_WAS_READY]: "" };

/** A state, and controllers that can be restarted on it. */
export class TestSite implements AsyncDisposable {
  readonly clock = virtualClock();
  readonly state = createState({ store: openMemoryStore(), clock: this.clock }, []);
  readonly expiries: Expiry[] = [];
  readonly received: { readonly target: string; readonly message: NotificationMessageSpec }[] = [];
  /** Runs before a message is received, and throws to refuse it. */
  onAttempt: (message: NotificationMessageSpec) => void = () => {};
  isResynced = true;
  #runtime: Runtime;
  #stop = new AbortController();
  #taken = 0;
  #scan: Scan | undefined;

  constructor() {
    this.#runtime = this.#start(this.state);
  }

  #start(state: StateCore): Runtime {
    const [{ clock }, { signal }] = [this, this.#stop = new AbortController()];
    const fleet = shareFleet({ state: this.state, clock, signal });
    this.#scan = createScan({
      state,
      clock,
      fleet: () => fleet({}),
      problems: () => readOpenProblems({ state: this.state, fleet, clock }),
      expiries: () => [...this.expiries],
    });
    const controller = targetStatusController({
      clock,
      isResynced: () => this.isResynced,
      report: () => {},
      release: () => Promise.resolve(),
      outboxOf: (target) => new Outbox(state, target),
      scan: this.#scan,
      send: async ({ credentials }, message) => {
        await Promise.resolve();
        this.onAttempt(message);
        this.received.push({ target: new URL(credentials.url).pathname.slice(1), message });
        return undefined;
      },
    });
    const controllers = [controller, silenceStatusController({ clock })];
    return startRuntime({ state, clock, controllers, destroys: [NotificationTarget] });
  }

  /** Restarts the controllers, which then write through `state`. */
  async restart(state = this.state): Promise<void> {
    await this[Symbol.asyncDispose]();
    this.#runtime = this.#start(state);
  }

  /** Sets whether a machine still waits for its first session after a start. */
  async setReconnecting(reconnecting: boolean): Promise<void> {
    await this.put(Machine, "queued", { connected: true });
    await this.put(TalosSessionStatus, "queued", { reconnecting });
  }

  /** Adds or replaces a target, by default Slack. */
  async add(name = "ops", given: Settings = {}): Promise<void> {
    const settings = create(NotificationSettingsSchema, { type: "slack", ...given });
    const { spec, secrets } = configOf(name, settings, { url: `http://127.0.0.1:1/${name}` });
    for (const pair of secrets) await putCredential(this.state, spec, ...pair);
    await this.put(NotificationTarget, name, spec);
    await this.pass(0);
  }

  /** The current problems, as the page and `notification list` show them. */
  async listProblems(): Promise<NotificationProblem[]> {
    return listNotifications(this.state, this.clock.nowMs(), await this.#scan?.(Infinity)).problems;
  }

  /** What the controllers wait for. */
  get waits(): readonly ItemWait[] {
    return this.#runtime.waits.list();
  }

  /** The status of the target "ops". */
  get status() {
    return peekResource(this.state, NotificationTargetStatus, "ops")?.spec;
  }

  /** Advances the clock in steps, each when the controllers are idle. */
  async pass(ms: number): Promise<void> {
    await this.#runtime.ready;
    for (let leftMs = ms; leftMs >= 0; leftMs -= 10_000) {
      await untilIdle(this.#runtime);
      if (leftMs > 0) await this.clock.pass(10_000);
    }
  }

  /** Lets time pass, and returns the titles of the messages that no earlier call returned. */
  async titlesAfter(ms: number): Promise<string[]> {
    await this.pass(ms);
    const fresh = this.received.slice(this.#taken);
    this.#taken = this.received.length;
    return fresh.map(({ target, message }) =>
      (target === "ops" ? "" : `${target}: `) + titleOf(message.alerts)
    );
  }

  /** Writes a resource. */
  put<T extends ResourceType>(type: T, id: string, spec: Content<T>["spec"], more = {}) {
    return putResource(this.state, type, { id, spec, ...more });
  }

  /** Writes a cluster with its status. */
  async cluster(
    id: string,
    { ready = true, hasApi = true, labels = {}, machines = {} } = {},
  ): Promise<void> {
    await this.put(Cluster, id, { talosVersion: "1.12.0", kubernetesVersion: "1.34.0" }, {
      labels,
    });
    const spec = { ready, kubernetesAPIReady: hasApi, phase: Phase.RUNNING, machines };
    await this.put(ClusterStatus, id, spec, { annotations: WAS_READY });
  }

  /** Writes a machine with its statuses, by default a ready worker of the cluster "a". */
  async machine(id: string, options: MachineOptions = {}): Promise<void> {
    const { cluster = "a", connected = true, ready = connected, stage = Stage.RUNNING } = options;
    const role = options.isControlPlane ? { [LABEL_CONTROL_PLANE_ROLE]: "" } : {};
    const labels = { [LABEL_MACHINE_SET]: "set", ...role };
    await this.put(TalosSessionStatus, id, {});
    await this.put(Machine, id, { connected });
    const network = { hostname: `host-${id}` };
    await this.put(MachineStatus, id, { connected, cluster, network }, { labels });
    if (cluster === "") return;
    const spec = { ready, stage, configUpToDate: true };
    await this.put(ClusterMachineStatus, id, spec, { annotations: WAS_READY });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#runtime.stop();
    this.#stop.abort();
  }
}
