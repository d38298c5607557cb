// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * One emulated Talos machine. It joins the server, takes a configuration, runs and is reset.
 *
 * It talks to the server only over the real protocols, and rejects the requests that Talos rejects.
 *
 * @module
 */

import { CodedError, codeOf } from "../lib/base/errors.ts";
import { serveApid } from "./api/apid.ts";
import { type Boot, type BootEnd, createBoot, endBoot, type MachineStage } from "./boot/boot.ts";
import { type ApiHang, clusterIdOf, type ServiceState } from "./boot/boot.ts";
import { copyDisk, emptyDisk, type Installation, type SystemDisk } from "./disk.ts";
import { sendEvents, sendKernelLines } from "./logs/event_sink.ts";
import type { Hardware } from "./hardware.ts";
import { effectiveUuid } from "./resources/inventory.ts";
import { bootstrapEtcd } from "./etcd/member.ts";
import { directNetwork } from "./network/direct.ts";
import { dialFrom, keepJoined } from "./network/join.ts";
import type { MachineCore, Quirks } from "./machine_core.ts";
import { createCore, type MachineOptions } from "./machine_options.ts";
import { publishHostname } from "./network/network.ts";
import { isWaitingForEtcd } from "./etcd/membership.ts";
import { selectBootDevice } from "./boot/network_boot.ts";
import { requestReboot } from "./boot/power.ts";
import { runSequences } from "./boot/sequences.ts";
import { setService, unmetConditions } from "./boot/status.ts";
import type { HostPort } from "../lib/lang/host_port.ts";
import type { ByteStream } from "../lib/rpc/stream/stream.ts";

/** The observable status of a machine. */
export interface MachineView {
  readonly uuid: string;
  readonly hostname: string;
  readonly isOn: boolean;
  readonly stage: MachineStage | "off";
  readonly isReady: boolean;
  /** The tunnel address; empty until the machine has joined. */
  readonly address: string;
  readonly version: string;
  readonly clusterName: string;
  readonly isControlPlane: boolean;
  /** A control plane waits for a bootstrap, or for an etcd to join. */
  readonly isWaitingForEtcd: boolean;
  /** Service states by ID. */
  readonly services: Readonly<Record<string, ServiceState>>;
  /** The static pods that serve. Talos's readiness can be ahead of this list, or behind it. */
  readonly servingPods: readonly string[];
}

/** An emulated machine, with controls for tests. */
export interface EmulatedMachine {
  /** The UUID of its hardware. */
  readonly uuid: string;
  readonly hardware: Hardware;
  /** Call counts by method name, such as `ApplyConfiguration`, `State/Watch` or `Kubernetes`. */
  readonly calls: ReadonlyMap<string, number>;
  /** The boot ID. Empty while the machine is powered off. */
  readonly bootId: string;
  /** The active configuration. */
  readonly config: string | undefined;
  readonly installation: Installation | undefined;
  /** The disk, which survives a power-off. */
  readonly disk: SystemDisk;
  /** The `machine.files` that were written in this boot, by path. */
  readonly files: ReadonlyMap<string, string>;
  /** The injected faults. They may be changed at any time. */
  readonly quirks: Quirks;
  /** META as the next boot would see it. */
  readonly meta: ReadonlyMap<number, string>;
  /** Events that the server has not acknowledged. */
  readonly pendingEvents: number;
  view(): MachineView;
  /** Resolves when the machine satisfies the condition. */
  until(condition: (view: MachineView) => boolean, signal?: AbortSignal): Promise<void>;
  /** Calls back after every change until the returned function is called. */
  onChange(listener: () => void): () => void;
  /** A graceful reboot, as if requested at the console. */
  reboot(): void;
  /** Bootstraps etcd as another client would. It is not counted in `calls`. */
  bootstrap(): void;
  /** Crashes a service. The next boot starts it again. */
  failService(id: string): void;
  /** Makes the Talos API hang until the next boot; `undefined` lets it continue. */
  hangApi(process: ApiHang | undefined): void;
  /** Writes a warning to the kernel log. */
  writeLog(message: string): void;
  /** Changes the host name until the next boot, as DHCP can. */
  rename(hostname: string): void;
  /** Gives the machine another DHCP lease from its next boot on. */
  renumber(address: string): void;
  /** Fills or frees `/var`. */
  fillVar(percent: number): void;
  /** Cuts the power, and resolves when everything has stopped. */
  powerOff(): Promise<void>;
  powerOn(): void;
  /** Replaces the disk with an empty one. The machine must be powered off. */
  wipeDisk(): void;
  /** Moves the disk to a board with another UUID and MAC address. The machine must be powered off. */
  replaceMainboard(board: Pick<Hardware, "uuid" | "mac" | "serialNumber">): void;
  setLatency(ms: number): void;
  /** Takes public time servers and discovery away from the next boot on, or gives them back. */
  setInternet(isReachable: boolean): void;
  /** Opens a connection as a process on the machine does. */
  dial(target: HostPort, signal: AbortSignal): Promise<ByteStream>;
  close(): Promise<void>;
}

/** Starts a machine. It boots in the background, and its failures are never thrown. */
export function startMachine(options: MachineOptions): EmulatedMachine {
  return new Machine(createCore(options), options.startsOff !== true);
}

/** The log message for a background task that failed and is restarted. */
export const TASK_FAILED = "part of an emulated machine failed";

/** The delay before a failed background task is restarted. */
const TASK_RETRY_MS = 1_000;

class Machine implements EmulatedMachine {
  readonly #core: MachineCore;
  readonly #closing = new AbortController();
  readonly #life: Promise<void>;
  #power: AbortController | undefined;
  #boot: Boot | undefined;
  #isPowered: boolean;
  #lease: string | undefined;

  constructor(core: MachineCore, isPowered: boolean) {
    this.#core = core;
    this.#isPowered = isPowered;
    this.#life = this.#live();
  }

  get uuid(): string {
    return this.#core.hardware.uuid;
  }

  get hardware(): Hardware {
    return this.#core.hardware;
  }

  get calls(): ReadonlyMap<string, number> {
    return this.#core.calls;
  }

  get bootId(): string {
    return this.#boot?.id ?? "";
  }

  get config(): string | undefined {
    return this.#boot?.config?.text ?? this.#core.disk.config;
  }

  get installation(): Installation | undefined {
    return this.#core.disk.installation;
  }

  get disk(): SystemDisk {
    return this.#core.disk;
  }

  get files(): ReadonlyMap<string, string> {
    return this.#boot?.files ?? new Map();
  }

  get quirks(): Quirks {
    return this.#core.quirks;
  }

  get meta(): ReadonlyMap<number, string> {
    return this.#core.disk.meta;
  }

  get pendingEvents(): number {
    return this.#boot?.events.size() ?? 0;
  }

  view(): MachineView {
    const boot = this.#boot;
    const facts = boot?.config?.isComplete === true ? boot.config.facts : undefined;
    return {
      uuid: boot === undefined ? this.uuid : effectiveUuid(boot),
      hostname: boot?.hostname ?? "",
      isOn: boot !== undefined,
      stage: boot?.stage ?? "off",
      isReady: boot !== undefined && unmetConditions(boot).length === 0,
      address: boot?.tunnel?.address ?? "",
      version: boot?.version ?? "",
      clusterName: facts?.clusterName ?? "",
      isControlPlane: facts?.machineType === "controlplane",
      isWaitingForEtcd: boot !== undefined && isWaitingForEtcd(boot),
      services: Object.fromEntries([...boot?.services ?? []].map(([id, { state }]) => [id, state])),
      servingPods: [...boot?.kubernetes.pods.values() ?? []].filter(({ isServing }) => isServing)
        .map(({ name }) => name).sort(),
    };
  }

  async until(condition: (view: MachineView) => boolean, signal?: AbortSignal): Promise<void> {
    await this.#core.changed.until(() => condition(this.view()), signal);
  }

  onChange(listener: () => void): () => void {
    return this.#core.changed.subscribe(listener);
  }

  reboot(): void {
    if (this.#boot !== undefined) requestReboot(this.#boot);
  }

  bootstrap(): void {
    if (this.#boot !== undefined) bootstrapEtcd(this.#boot);
  }

  writeLog(message: string): void {
    this.#boot?.kernelLog.write("warn", message);
  }

  rename(hostname: string): void {
    if (this.#boot !== undefined) publishHostname(this.#boot, hostname);
    this.#core.changed.fire();
  }

  renumber(address: string): void {
    this.#lease = address;
  }

  fillVar(percent: number): void {
    this.#core.quirks.varPercent = percent;
    this.#core.changed.fire();
  }

  hangApi(process: ApiHang | undefined): void {
    if (this.#boot !== undefined) this.#boot.apiHang = process;
    this.#core.changed.fire();
  }

  failService(id: string): void {
    if (this.#boot !== undefined) setService(this.#boot, id, "Failed");
  }

  async powerOff(): Promise<void> {
    this.#isPowered = false;
    this.#power?.abort();
    await this.#core.changed.until(() => this.#boot === undefined);
  }

  powerOn(): void {
    this.#isPowered = true;
    this.#core.changed.fire();
  }

  wipeDisk(): void {
    if (this.#boot !== undefined) throw new TypeError("the disk of a running machine is in use");
    this.#core.disk = emptyDisk();
  }

  replaceMainboard(
    { uuid, mac, serialNumber }: Pick<Hardware, "uuid" | "mac" | "serialNumber">,
  ): void {
    if (this.#boot !== undefined) throw new TypeError("the board of a running machine is in use");
    this.#core.disk = copyDisk(this);
    this.#core.hardware = { ...this.#core.hardware, uuid, mac, serialNumber };
  }

  async dial(target: HostPort, signal: AbortSignal): Promise<ByteStream> {
    if (this.#boot === undefined) {
      throw new CodedError("unavailable", "Cannot dial: the machine is off");
    }
    return await dialFrom(this.#boot, target, signal);
  }

  setLatency(ms: number): void {
    this.#core.latencyMs = ms;
  }

  setInternet(isReachable: boolean): void {
    this.#core.isAirGapped = !isReachable;
  }

  async close(): Promise<void> {
    this.#closing.abort();
    this.#power?.abort();
    await this.#life;
  }

  async #live(): Promise<void> {
    const closing = this.#closing.signal;
    while (!closing.aborted) {
      try {
        await this.#core.changed.until(() => this.#isPowered, closing);
      } catch {
        return;
      }
      // The machine may have been powered off again since the wait ended.
      if (closing.aborted || !this.#isPowered) continue;
      const end = await this.#run();
      if (end === "off") this.#isPowered = false;
      else await this.#core.clock.sleep(this.#core.pace.offMs, closing);
    }
  }

  /** Runs one boot, and resolves when all its tasks have ended. */
  async #run(): Promise<BootEnd> {
    const power = new AbortController();
    this.#power = power;
    const { netbootUrl } = this.#core;
    if (netbootUrl !== undefined && !await selectBootDevice(this.#core, netbootUrl, power.signal)) {
      return "reboot";
    }
    const address = this.#lease;
    if (address) this.#core.hardware = { ...this.#core.hardware, address, isLeased: true };
    const boot = createBoot(this.#core, power.signal);
    this.#boot = boot;
    const parts = new Set<Promise<void>>();
    const spawn = (name: string, run: () => Promise<void>): void => {
      const part = this.#keepRunning(boot, name, run).finally(() => parts.delete(part));
      parts.add(part);
    };
    spawn("siderolink", () => keepJoined(boot));
    spawn("events", () => sendEvents(boot));
    spawn("kernel log", () => sendKernelLines(boot));
    spawn("apid", () => serveApid(boot, () => boot.tunnel?.net));
    const direct = directNetwork(boot);
    if (direct !== undefined) spawn("direct apid", () => serveApid(boot, () => direct));
    const main = runSequences(boot, spawn).catch((error) => {
      if (power.signal.aborted || codeOf(error) === "cancelled") return;
      this.#core.log.warn("sequence of an emulated machine failed", { machine: this.uuid, error });
      endBoot(boot, "reboot");
    });
    await this.#core.changed.until(() => boot.end !== undefined, power.signal).catch(() => {});
    power.abort();
    await main;
    await Promise.all([...parts]);
    this.#boot = undefined;
    this.#core.changed.fire();
    return boot.end ?? "off";
  }

  async #keepRunning(boot: Boot, name: string, run: () => Promise<void>): Promise<void> {
    while (!boot.signal.aborted) {
      try {
        return await run();
      } catch (error) {
        if (boot.signal.aborted) return;
        this.#core.log.warn(TASK_FAILED, {
          machine: this.uuid,
          id: name,
          cluster: clusterIdOf(boot) ?? "",
          error,
        });
        await this.#core.clock.sleep(TASK_RETRY_MS, boot.signal);
      }
    }
  }
}
