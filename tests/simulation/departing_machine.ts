// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A simulated machine that is reset, with the ways in which a real reset is delayed or fails.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import {
  type Content,
  createResource,
  peekResource,
  replaceResource,
} from "../../lib/cosi/typed.ts";
import type { ResourceType } from "../../lib/cosi/resource.ts";
import type { EtcdCluster } from "../../lab/etcd/cluster.ts";
import { RuntimeMachineStage as Stage } from "../../proto/gen/talos/resource/enums_pb.ts";
import { LABEL_CACHED_MACHINE, LABEL_CLUSTER } from "../../resources/labels.ts";
import { Link } from "../../resources/link/link.ts";
import { Machine } from "../../resources/machine/machine.ts";
import { TalosMachineStatus } from "../../resources/talos_cache/runtime.ts";
import { TalosSessionStatus } from "../../resources/talos/talos_session.ts";
import type { Chance } from "./chance.ts";
import type { VirtualClock } from "./virtual_clock.ts";

/** The environment of a simulated machine. */
export interface DepartingOptions {
  readonly clock: VirtualClock;
  readonly chance: Chance;
  readonly etcd: EtcdCluster;
  readonly onViolation: (text: string) => void;
}

/** A machine of the simulated cluster. */
export class DepartingMachine {
  readonly id: string;
  readonly isControlPlane: boolean;
  readonly memberId: bigint = 0n;
  readonly #options: DepartingOptions;
  #boots = 1;
  #isOn = true;
  #isConfigured = true;
  /** When its power-on, its reset or its shutdown is over. */
  #busyUntilMs = 0;
  #wipes = false;

  constructor(id: string, isControlPlane: boolean, options: DepartingOptions) {
    this.id = id;
    this.isControlPlane = isControlPlane;
    this.#options = options;
    if (!isControlPlane) return;
    const { etcd } = options;
    const member = {
      machineId: id,
      hostname: id,
      peerUrl: `https://${this.address}:2380`,
      clientUrl: "",
    };
    if (!etcd.isBootstrapped()) this.memberId = etcd.bootstrap(member).id;
    else {
      this.memberId = etcd.join(member).id;
      etcd.promote(this.memberId);
    }
  }

  get address(): string {
    return `10.0.0.${this.id.charCodeAt(0)}`;
  }

  /** The WireGuard key of the current boot. Machine "b" keeps its key across boots. */
  get boot(): string {
    return this.id === "b" ? "b-always" : `${this.id}-${this.#boots}`;
  }

  get isConfigured(): boolean {
    return this.#isConfigured;
  }

  /** Whether its API answers. */
  get isReachable(): boolean {
    return this.#isOn && this.#options.clock.nowMs() >= this.#busyUntilMs;
  }

  powerOff(): void {
    this.#settle();
    this.#isOn = false;
    this.#wipes = false;
    this.#options.etcd.stop(this.memberId);
  }

  powerOn(): void {
    if (!this.#isOn) this.#start();
  }

  /** Acknowledges a reset immediately, but ignores one in three. */
  reset(): void {
    if (this.#options.chance.happens(0.33)) return;
    const { clock, chance, etcd } = this.#options;
    this.#wipes = true;
    this.#busyUntilMs = clock.nowMs() + 1_000 + chance.below(20_000);
    etcd.stop(this.memberId);
  }

  /** Throws unless its member of etcd runs. */
  requireEtcd(): void {
    if (this.#options.etcd.isRunning(this.memberId)) return;
    throw new CodedError("unavailable", "etcd is not running on this node");
  }

  /** Writes the resources that the server's adapters would write for this machine. */
  async report(state: StateCore, cluster: string): Promise<void> {
    this.#settle();
    const { boot, isReachable } = this;
    await put(state, Link, this.id, { spec: { nodePublicKey: boot } });
    await put(state, Machine, this.id, {
      spec: { managementAddress: "fdae::2", connected: this.#isOn },
    });
    await put(state, TalosMachineStatus, `${this.id}/machine`, {
      spec: { stage: this.#stage() },
      labels: { [LABEL_CACHED_MACHINE]: this.id },
    });
    await put(state, TalosSessionStatus, this.id, {
      spec: { connected: isReachable, boot },
      labels: isReachable && this.#isConfigured ? { [LABEL_CLUSTER]: cluster } : {},
    });
  }

  #stage(): Stage {
    if (!this.#isConfigured) return Stage.MACHINE_STAGE_MAINTENANCE;
    // A control plane stays in the booting stage while its etcd member is not running.
    const isUp = !this.isControlPlane || this.#options.etcd.isRunning(this.memberId);
    return isUp ? Stage.MACHINE_STAGE_RUNNING : Stage.MACHINE_STAGE_BOOTING;
  }

  /** Completes a pending reset once its time has elapsed. */
  #settle(): void {
    if (!this.#wipes || this.#options.clock.nowMs() < this.#busyUntilMs) return;
    const { etcd, onViolation } = this.#options;
    this.#wipes = false;
    if (etcd.members().some(({ id }) => id === this.memberId)) {
      onViolation(`${this.id} was wiped while it was a member of etcd`);
      etcd.lose(this.memberId);
    }
    this.#isConfigured = false;
    this.#start();
  }

  #start(): void {
    const { clock, chance, etcd } = this.#options;
    this.#boots += 1;
    this.#isOn = true;
    this.#busyUntilMs = clock.nowMs() + 1_000 + chance.below(5_000);
    if (this.#isConfigured) etcd.start(this.memberId);
  }
}

/** Creates or updates a resource on behalf of an adapter. */
async function put<T extends ResourceType>(
  state: StateCore,
  type: T,
  id: string,
  content: Content<T>,
): Promise<void> {
  const present = peekResource(state, type, id);
  if (present === undefined) await createResource(state, type, id, content);
  else await replaceResource(state, type, present, content);
}
