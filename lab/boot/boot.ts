// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The in-memory state of an emulated machine during one boot, from power-on to power-off.
 *
 * @module
 */

import { Code as ErrorKind, ErrorSchema } from "../../proto/gen/talos/common_pb.ts";
import { create } from "@bufbuild/protobuf";
import { codeOf } from "../../lib/base/errors.ts";
import {
  PhaseEvent_Action,
  PhaseEventSchema,
  SequenceEvent_Action,
  SequenceEventSchema,
} from "../../proto/gen/talos/machine_pb.ts";
import type { TunnelNet } from "../../link/tunnel_net.ts";
import type { CertificateAndKey } from "../../talos/config/secrets/pki.ts";
import { createEventQueue, createXids, type EventQueue } from "../logs/events.ts";
import { parseKernelArgs, type ServerAddresses, withinKernelLimit } from "./kernel_args.ts";
import { createKernelLog, type KernelLog } from "../logs/kernel_log.ts";
import { createKubernetesRuntime, type KubernetesRuntime } from "../kubernetes/runtime.ts";
import type { MachineConfig } from "../machine_config.ts";
import type { MachineCore } from "../machine_core.ts";
import { ResourceStore } from "../resources/resource_store.ts";
import type { DiscoveredMember } from "../world.ts";

/** The machine stages, named as in Talos resources. */
export type MachineStage =
  | "booting"
  | "installing"
  | "maintenance"
  | "running"
  | "rebooting"
  | "shutting down"
  | "resetting"
  | "upgrading";

/** How a boot ends. */
export type BootEnd = "reboot" | "off";

/** The states of a service. */
export type ServiceState = "Preparing" | "Waiting" | "Running" | "Stopping" | "Finished" | "Failed";

/** The phases of a machine's membership in etcd that last, on Talos 1.15 and later. */
export type EtcdPhase = "joining" | "learner" | "member" | "left";

/** The result of a service's health check; unknown before the first check. */
export type ServiceHealth = "healthy" | "unhealthy" | "unknown";

/** The status of a service, as ServiceList reports it. */
export interface ServiceStatus {
  readonly state: ServiceState;
  readonly health: ServiceHealth;
  readonly message: string;
  /** What the process wrote before this state. */
  readonly output: string;
  readonly changedMs: number;
  readonly healthChangedMs: number;
}

/** The machine's side of the tunnel. */
export interface Tunnel {
  /** The machine's own address. */
  readonly address: string;
  readonly serverAddress: string;
  readonly net: TunnelNet;
  /** Whether the tunnel's packets are sent over gRPC instead of UDP. */
  readonly isOverGrpc: boolean;
}

/** The authentication mode of the Talos API. */
export type ApidMode =
  /** Any client may connect; TLS authenticates neither side. */
  | { readonly kind: "maintenance" }
  | {
    readonly kind: "mtls";
    readonly certificate: CertificateAndKey;
    /** The CAs that are trusted for client certificates, PEM. */
    readonly authorities: string;
  };

/**
 * The process that hangs while the tunnel stays up. With `apid`, connections are accepted and stay
 * silent. With `machined`, TLS and HTTP/2 pings work, but no new call is answered.
 */
export type ApiHang = "apid" | "machined";

/** The keys with which an encrypted volume was opened, as its VolumeStatus reports them. */
export interface UnlockedVolume {
  readonly configuredEncryptionKeys: string[];
  readonly encryptionFailedSyncs: string[];
}

/** The state of one boot. */
export interface Boot {
  readonly core: MachineCore;
  readonly id: string;
  readonly startedMs: number;
  /** The running Talos version, with the `v` prefix. */
  readonly version: string;
  readonly schematic: string;
  /** The extra kernel arguments of this boot. */
  readonly kernelArgs: string;
  /** The server's addresses, parsed from the kernel arguments. */
  readonly server: ServerAddresses;
  /** Aborts on power-off. */
  readonly signal: AbortSignal;
  readonly resources: ResourceStore;
  readonly events: EventQueue;
  readonly kernelLog: KernelLog;
  readonly services: Map<string, ServiceStatus>;
  /** The latest states of each service, oldest first. */
  readonly serviceHistory: Map<string, ServiceStatus[]>;
  readonly kubernetes: KubernetesRuntime;
  /** The contents of `machine.files` by path. Talos writes them only during the boot. */
  readonly files: Map<string, string>;
  /** References of the container images that were pulled. */
  readonly images: Set<string>;
  /** The in-memory copy of META. On an installed machine each write is also saved to disk. */
  readonly meta: Map<number, string>;
  /** The encrypted volumes that are open, by label. */
  readonly unlocked: Map<string, UnlockedVolume>;
  /** The control planes among the discovered members, by node name. */
  readonly discoveredApiServers: Map<string, DiscoveredMember["apiServers"]>;
  /** Talos regards itself as installed once it has seen a META partition, even after a wipe. */
  hasSeenMeta?: boolean;
  /** Absent on workers, before Talos 1.15, and until the services start. */
  etcdPhase?: EtcdPhase;
  stage: MachineStage;
  /** The active configuration. A partial one leaves the machine in maintenance mode. */
  config: MachineConfig | undefined;
  /** Set in try mode, whose timeout activates the fallback. */
  tried?: { readonly fallback: MachineConfig } | undefined;
  hostname: string;
  /** Whether a time server has answered in this boot, or Talos has stopped waiting for one. */
  isTimeSynced: boolean;
  tunnel: Tunnel | undefined;
  /** Whether a call of Provision has failed in this boot. */
  hasFailedToJoin?: boolean;
  /** Whether the server's load balancer accepted the last connection from this machine. */
  reachesServerBalancer?: boolean;
  /** The authentication mode of the Talos API; `undefined` while it is not listening. */
  apid: ApidMode | undefined;
  apiHang: ApiHang | undefined;
  /** The exclusive operation in progress, such as `apply`, `install` or `upgrade`. */
  busyWith: string | undefined;
  /** The number of clients that are streaming events. */
  followers: number;
  /** How this boot ends. Only the first value that is set counts. */
  end: BootEnd | undefined;
}

/** Creates the state of a boot without starting anything. */
export function createBoot(core: MachineCore, signal: AbortSignal): Boot {
  const nowMs = (): number => core.clock.nowMs();
  const { installation } = core.disk;
  const kernelArgs = kernelArgsOf(core);
  const version = installation?.version ?? core.mediaVersion;
  return {
    core,
    id: crypto.randomUUID(),
    startedMs: nowMs(),
    version,
    schematic: installation?.schematic ?? core.mediaSchematic,
    kernelArgs,
    server: serverOf(kernelArgs),
    signal,
    resources: new ResourceStore(version, core.clock),
    events: createEventQueue(createXids(nowMs)),
    kernelLog: createKernelLog(nowMs),
    services: new Map(),
    serviceHistory: new Map(),
    kubernetes: createKubernetesRuntime(),
    files: new Map(),
    images: new Set(),
    meta: new Map(core.disk.meta),
    unlocked: new Map(),
    discoveredApiServers: new Map(),
    stage: "booting",
    config: undefined,
    hostname: "",
    isTimeSynced: false,
    tunnel: undefined,
    apid: undefined,
    apiHang: undefined,
    busyWith: undefined,
    followers: 0,
    end: undefined,
  };
}

/** A machine with malformed kernel arguments does not join any server. */
function serverOf(kernelArgs: string): ServerAddresses {
  try {
    return parseKernelArgs(kernelArgs);
  } catch (error) {
    if (codeOf(error) === "invalidArgument") return {};
    throw error;
  }
}

/** The kernel arguments of the installed image, or else of the boot media. */
function kernelArgsOf({ disk: { installation }, kernelArgs }: MachineCore): string {
  return withinKernelLimit(installation?.kernelArgs ?? kernelArgs);
}

/** Whether a machine has a complete configuration. */
export function isConfigured({ config }: Boot): boolean {
  return config?.isComplete === true;
}

/** Whether a machine runs a control plane. */
export function isControlPlane({ config }: Boot): boolean {
  return config?.isComplete === true && config.facts.machineType === "controlplane";
}

/** The cluster that a machine belongs to, or `undefined`. */
export function clusterIdOf({ config }: Boot): string | undefined {
  return config?.isComplete === true ? config.facts.clusterId : undefined;
}

/** Ends a boot. Further calls have no effect. */
export function endBoot(boot: Boot, how: BootEnd): void {
  boot.end ??= how;
  boot.core.changed.fire();
}

/** Runs a named sequence between its start and stop events. An error is published and thrown. */
export async function inSequence<T>(
  boot: Boot,
  name: string,
  run: () => Promise<T>,
  actorId = "",
): Promise<T> {
  const tell = (action: SequenceEvent_Action, error?: unknown): void => {
    const details = error === undefined ? {} : {
      error: create(ErrorSchema, {
        code: ErrorKind.FATAL,
        message: error instanceof Error ? error.message : String(error),
      }),
    };
    boot.events.push(
      SequenceEventSchema,
      create(SequenceEventSchema, { sequence: name, action, ...details }),
      // The stop event has no actor ID: a real machine goes down before a sequence that a client
      // requested has finished.
      action === SequenceEvent_Action.STOP ? "" : actorId,
    );
  };
  boot.kernelLog.write("info", `[talos] ${name} sequence: starting`);
  tell(SequenceEvent_Action.START);
  try {
    const result = await run();
    tell(SequenceEvent_Action.STOP);
    boot.kernelLog.write("info", `[talos] ${name} sequence: done`);
    return result;
  } catch (error) {
    // A machine that lost power publishes no more events.
    if (!boot.signal.aborted) {
      boot.kernelLog.write("error", `[talos] ${name} sequence: failed`);
      tell(SequenceEvent_Action.NOOP, error);
    }
    throw error;
  }
}

/** Runs a named phase of a sequence that takes `ms` milliseconds. */
export async function inPhase(boot: Boot, phase: string, ms: number): Promise<void> {
  const tell = (action: PhaseEvent_Action): void =>
    void boot.events.push(PhaseEventSchema, create(PhaseEventSchema, { phase, action }));
  tell(PhaseEvent_Action.START);
  await boot.core.clock.sleep(ms, boot.signal);
  boot.signal.throwIfAborted();
  tell(PhaseEvent_Action.STOP);
}
