// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The Talos API calls that Batuta makes, with the differences between Talos versions hidden.
 *
 * Every call has a deadline and follows the caller's signal. Errors carry the machine's gRPC code;
 * a failed TLS handshake is `unavailable`.
 *
 * @module
 */

import { fromBinary } from "@bufbuild/protobuf";
import { durationFromMs } from "@bufbuild/protobuf/wkt";
import { CodedError, codeOf } from "../lib/base/errors.ts";
import { MachineConfigSpecSchema } from "../proto/gen/talos/config_pb.ts";
import {
  ApplyConfigurationRequest_Mode as ApplyMode,
  RebootRequest_Mode,
  ResetRequest_WipeMode,
} from "../proto/gen/talos/machine_pb.ts";
import {
  type LinkStatusSpec,
  LinkStatusSpecSchema,
} from "../proto/gen/talos/resource/network_pb.ts";
import { destroyArray, type Installation, type InstallResult, installSystem } from "./install.ts";
import { type LogCalls, logCalls } from "./logs.ts";
import { type EvidenceOptions, type MachineEvidence, readMachineEvidence } from "./outcomes.ts";
import { readSchematicId } from "./schematic.ts";
import { type ProbeCalls, probeCalls } from "./probes.ts";
import type { TalosSession, TalosSessions } from "./session.ts";
import type { ClearedTarget, TalosTarget } from "./target.ts";
import { type UpgradeCalls, upgradeCalls } from "./upgrade.ts";
import { clusterVolumes, readDisks, readVolumes } from "./volumes.ts";
import type { MachineDisk, ReportedVolume } from "./volumes.ts";
import { type TalosCallOptions, withTimeout } from "./call_options.ts";
import type { TunnelDialer } from "./dial.ts";
import { sendDryRun, wouldReboot } from "./dry_run.ts";
import { type EtcdCompactionCalls, etcdCompactionCalls } from "./etcd_compaction.ts";
import { type EtcdMembershipCalls, etcdMembershipCalls } from "./etcd_membership.ts";
import { type EtcdUpkeepCalls, etcdUpkeepCalls } from "./etcd_upkeep.ts";
import { type ClusterMembership, proveRole } from "./membership.ts";

export type { TalosCallOptions };

type ResetOptions = TalosCallOptions & {
  readonly powersOff?: boolean;
  /** The paths of the disks to wipe besides the system partitions. */
  readonly userDisks?: readonly string[];
};

/** A power cycle goes through the firmware; by default Talos uses kexec. */
type RebootOptions = TalosCallOptions & { readonly isPowerCycle?: boolean };

type ApplyOptions = TalosCallOptions & {
  /** Uses try mode: the machine rolls back after this time, unless it is applied again. */
  readonly trialMs?: number;
  /** Lets the machine reboot or install Talos. Without it, Talos refuses such a change. */
  readonly mayReboot?: ClearedTarget | undefined;
  /** The machine is in maintenance mode, and stays there: the configuration has no `machine`. */
  readonly isPartial?: boolean;
};

/** Whether applying a configuration would reboot the machine. */
export type ApplyEffect = "reboots" | "atOnce";

/** The version information that a machine reports. */
export interface TalosVersionReply {
  /** For example `v1.12.10`. */
  readonly tag: string;
  readonly arch: string;
  readonly platform: string;
}

/** The network links that a machine reports. */
export interface LinksReply {
  readonly links: readonly LinkStatusSpec[];
  /** The machine proved that it belongs to the cluster of the credentials. */
  readonly isAuthenticated: boolean;
}

/** Calls on machines. */
export interface TalosApi
  extends
    EtcdCompactionCalls,
    EtcdMembershipCalls,
    EtcdUpkeepCalls,
    UpgradeCalls,
    ProbeCalls,
    LogCalls {
  version(target: TalosTarget, options?: TalosCallOptions): Promise<TalosVersionReply>;
  /** The network links of a machine, physical or not. */
  links(target: TalosTarget, options?: TalosCallOptions): Promise<LinksReply>;
  /**
   * The configuration that a configured machine runs with; `undefined` when it has none. With
   * `onNewConnection` the reply also proves that the machine accepts connections.
   */
  readConfiguration(
    target: TalosTarget,
    options?: TalosCallOptions & { readonly onNewConnection?: boolean },
  ): Promise<string | undefined>;
  /**
   * Tries the target's credentials on a new connection; `undefined` in maintenance mode. A member of
   * another cluster throws `unauthenticated`.
   */
  readMembership(
    target: TalosTarget,
    options?: TalosCallOptions,
  ): Promise<ClusterMembership | undefined>;
  /** A dry run that tells whether a running machine would reboot. A pending rollback is kept. */
  tryConfiguration(
    target: TalosTarget,
    config: Uint8Array,
    options?: TalosCallOptions,
  ): Promise<ApplyEffect>;
  /** A rejected configuration throws `invalidArgument` with the machine's message. */
  applyConfiguration(
    target: TalosTarget,
    config: Uint8Array,
    options?: ApplyOptions,
  ): Promise<ApplyEffect | void>;
  /** Returns before the machine goes down. */
  reboot(target: ClearedTarget, options?: RebootOptions): Promise<void>;
  /** Wipes the machine's state and reboots it into maintenance mode. Talos stays installed. */
  reset(target: ClearedTarget, graceful: boolean, options?: ResetOptions): Promise<void>;
  /** The state of the kubelet, and on a control plane of the static pods. */
  readComponents(
    target: TalosTarget,
    isControlPlane: boolean,
    options?: TalosCallOptions & EvidenceOptions,
  ): Promise<MachineEvidence>;
  /** The ID of the running schematic; empty if the image is not from an image factory. */
  readSchematicId(target: TalosTarget, options?: TalosCallOptions): Promise<string>;
  /** The volumes of a machine at this moment, by their IDs. */
  readVolumes(
    target: TalosTarget,
    options?: TalosCallOptions,
  ): Promise<ReadonlyMap<string, ReportedVolume>>;
  /** The disks of a machine at this moment. */
  readDisks(
    target: TalosTarget,
    options?: TalosCallOptions & { readonly withPartitions?: boolean },
  ): Promise<readonly MachineDisk[]>;
  /** Installs Talos, or completes an interrupted installation. It does not reboot. */
  install(
    target: ClearedTarget,
    what: Installation,
    options?: TalosCallOptions,
  ): Promise<InstallResult>;
  /** Stops a software RAID array, such as `/dev/md127`, and wipes its members. */
  destroyArray(target: ClearedTarget, path: string, options?: TalosCallOptions): Promise<void>;
  /** Writes a key of META; `value` may be a secret. */
  metaWrite(
    target: TalosTarget,
    key: number,
    value: Uint8Array,
    options?: TalosCallOptions,
  ): Promise<void>;
}

/** Long enough for an image pull over a slow link. */
const INSTALL_TIMEOUT_MS = 30 * 60_000;

/** The Talos resource that contains the active configuration. */
const ACTIVE_CONFIG = {
  namespace: "config",
  type: "MachineConfigs.config.talos.dev",
  id: "v1alpha1",
} as const;

/** The network links. */
const LINKS = { namespace: "network", type: "LinkStatuses.net.talos.dev" } as const;

/** A limit that protects against a misbehaving machine; a node has a few links for each pod. */
const MAX_LINKS = 10_000;

/** Reads a machine's Talos version over a session. */
export async function readTalosVersion(
  { machine }: TalosSession,
  options?: TalosCallOptions,
): Promise<TalosVersionReply> {
  const [first] = (await machine.version({}, withTimeout(options))).messages;
  return {
    tag: first?.version?.tag ?? "",
    arch: first?.version?.arch ?? "",
    platform: first?.platform?.name ?? "",
  };
}

const NO_TUNNEL: TunnelDialer = {
  dial: () =>
    Promise.reject(new CodedError("unimplemented", "This client reaches only the Talos API")),
};

/**
 * Creates the Talos API client.
 *
 * @param net Reaches etcd's own port, which only a compaction needs.
 */
export function createTalosApi(sessions: TalosSessions, net: TunnelDialer = NO_TUNNEL): TalosApi {
  const machine = (target: TalosTarget) => sessions.open(target).machine;
  return {
    version: async (target, options) => await readTalosVersion(sessions.open(target), options),
    links: async (target, options) => {
      const links: LinkStatusSpec[] = [];
      const session = sessions.open(target);
      for await (const { resource } of session.state.list(LINKS, withTimeout(options))) {
        const bytes = resource?.spec?.protoSpec;
        if (bytes !== undefined) links.push(fromBinary(LinkStatusSpecSchema, bytes));
        if (links.length > MAX_LINKS) {
          throw new CodedError(
            "resourceExhausted",
            `Machine has more than ${MAX_LINKS} links (network interfaces)`,
          );
        }
      }
      return { links, isAuthenticated: session.isAuthenticated() };
    },
    readConfiguration: async (target, options) => {
      const dedicated = options?.onNewConnection ? sessions.openDedicated(target) : undefined;
      try {
        const { state } = dedicated ?? sessions.open(target);
        const { resource } = await state.get(ACTIVE_CONFIG, withTimeout(options));
        const bytes = resource?.spec?.protoSpec ?? new Uint8Array();
        return new TextDecoder().decode(fromBinary(MachineConfigSpecSchema, bytes).yamlMarshalled);
      } catch (error) {
        if (codeOf(error) !== "notFound") throw error;
      } finally {
        dedicated?.channel.close();
      }
    },
    readMembership: async (target, options) => {
      const session = sessions.openDedicated(target);
      try {
        const calls = createTalosApi({ ...sessions, open: () => session });
        const config = await calls.readConfiguration(target, options) ?? "";
        const role = proveRole(
          config,
          session.isAuthenticated() ? target.credentials?.ca : undefined,
        );
        if (role === undefined) return undefined;
        const isControlPlane = role === "controlplane";
        const etcd = isControlPlane
          ? await calls.etcdStatus(target, options).catch(() => undefined)
          : undefined;
        return { isControlPlane, etcdMemberId: etcd?.memberId ?? 0n };
      } finally {
        session.channel.close();
      }
    },
    tryConfiguration: async (target, data, options) =>
      await wouldReboot(machine(target), data, withTimeout(options)) ? "reboots" : "atOnce",
    applyConfiguration: async (target, data, options) => {
      // Up to Talos 1.12, maintenance mode has no NO_REBOOT.
      const isAuto = options?.mayReboot !== undefined || options?.isPartial;
      const request = options?.trialMs === undefined
        ? { data, mode: isAuto ? ApplyMode.AUTO : ApplyMode.NO_REBOOT }
        : { data, mode: ApplyMode.TRY, tryModeTimeout: durationFromMs(options.trialMs) };
      try {
        const reply = await machine(target).applyConfiguration(request, withTimeout(options));
        return reply.messages[0]?.mode === ApplyMode.REBOOT ? "reboots" : "atOnce";
      } catch (error) {
        // Up to Talos 1.12 an unparsable configuration has no error code. If a dry run fails too,
        // the error is permanent.
        if (codeOf(error) !== "unknown") throw error;
        const again = await failureOf(sendDryRun(machine(target), data, withTimeout(options)));
        if (codeOf(again) !== "unknown") throw error;
        throw new CodedError(
          "invalidArgument",
          "The machine cannot read the configuration: Talos rejected the machine configuration that was sent to it",
          {
            cause: error,
          },
        );
      }
    },
    reboot: async (target, options) => {
      const mode = RebootRequest_Mode[options?.isPowerCycle ? "POWERCYCLE" : "DEFAULT"];
      await machine(target).reboot({ mode }, withTimeout(options));
    },
    reset: async (target, graceful, options) => {
      const volumes = await clusterVolumes(sessions.open(target).state, withTimeout(options));
      await machine(target).reset({
        graceful,
        reboot: options?.powersOff !== true,
        mode: ResetRequest_WipeMode.ALL,
        systemPartitionsToWipe: volumes.map((label) => ({ label, wipe: true })),
        userDisksToWipe: [...options?.userDisks ?? []],
      }, withTimeout(options));
    },
    readComponents: (target, isControlPlane, options = {}) =>
      readMachineEvidence(sessions.open(target), isControlPlane, withTimeout(options), options),
    ...etcdCompactionCalls(net),
    ...etcdMembershipCalls(sessions),
    ...etcdUpkeepCalls(sessions),
    ...upgradeCalls(sessions),
    ...probeCalls(sessions),
    ...logCalls(sessions),
    readSchematicId: (target, options) =>
      readSchematicId(sessions.open(target).state, withTimeout(options)),
    readVolumes: (target, options) =>
      readVolumes(sessions.open(target).state, withTimeout(options)),
    readDisks: (target, options) =>
      readDisks(sessions.open(target).state, withTimeout(options), options?.withPartitions),
    install: (target, what, options) =>
      installSystem(sessions.open(target), what, withTimeout(options, INSTALL_TIMEOUT_MS)),
    destroyArray: (target, path, options) =>
      destroyArray(sessions.open(target), path, withTimeout(options, INSTALL_TIMEOUT_MS)),
    metaWrite: async (target, key, value, options) => {
      await machine(target).metaWrite({ key, value }, withTimeout(options));
    },
  };
}

async function failureOf(call: Promise<unknown>): Promise<unknown> {
  try {
    await call;
  } catch (error) {
    return error;
  }
}
