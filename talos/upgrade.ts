// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The Talos calls of an upgrade. Up to Talos 1.12, `MachineService.Upgrade` installs and reboots.
 * From 1.13 on, `LifecycleService.Upgrade` installs, and the server requests the reboot.
 *
 * @module
 */

import { fromBinary } from "@bufbuild/protobuf";
import { CodedError, codeOf, formatError } from "../lib/base/errors.ts";
import { talosMinor } from "../lib/lang/version.ts";
import { RuntimeMachineStage as Stage } from "../proto/gen/talos/resource/enums_pb.ts";
import { MachineStatusSpecSchema } from "../proto/gen/talos/resource/runtime_pb.ts";
import { RebootRequest_Mode, UpgradeRequest_RebootMode } from "../proto/gen/talos/machine_pb.ts";
import { pullCriImage } from "./images.ts";
import { CONTAINERD, followInstaller, pullSystemImage } from "./install.ts";
import type { TalosSession, TalosSessions } from "./session.ts";
import type { ClearedTarget, TalosTarget } from "./target.ts";

/** The parameters of an upgrade. */
export interface UpgradeParameters {
  readonly image: string;
  /** The version that the machine runs. */
  readonly running: string;
  /**
   * Whether `machine.install.extraKernelArgs` is set. Only `MachineService.Upgrade` applies them.
   */
  readonly hasInstallArgs: boolean;
  readonly state: "maintenance" | "healthy" | "unhealthy";
  readonly hasEtcd: boolean;
  /** The reboot goes through the firmware instead of kexec. */
  readonly isPowerCycle?: boolean;
}

/** The result of an upgrade call. The call throws if the result is unknown. */
export type UpgradeCallResult =
  | { readonly kind: "installed" }
  | { readonly kind: "reboots" }
  | { readonly kind: "refused"; readonly words: string };

interface Signalled {
  readonly signal: AbortSignal;
}

/** The calls of an upgrade. */
export interface UpgradeCalls {
  /** Pre-pulls the installer image, if the machine can. */
  pullInstaller(target: TalosTarget, what: UpgradeParameters, options: Signalled): Promise<void>;
  /** Installs the new version next to the running one, and makes it the default boot entry. */
  replaceSystem(
    target: ClearedTarget,
    what: UpgradeParameters,
    options: Signalled,
  ): Promise<UpgradeCallResult>;
  bootNewSystem(
    target: ClearedTarget,
    options: Signalled & Pick<UpgradeParameters, "isPowerCycle">,
  ): Promise<void>;
  /** Disables the automatic fallback to the previous Talos version. */
  dropFallback(target: TalosTarget, options: Signalled): Promise<void>;
  /** The storage version of the machine's own etcd member, such as `3.6.0`. */
  etcdStorageVersion(target: TalosTarget, options: Signalled): Promise<string>;
  /** Has all etcd members migrate their data to a minor version, such as `3.6`. */
  enableEtcdDowngrade(target: TalosTarget, version: string, options: Signalled): Promise<void>;
  /** Lets etcd raise its cluster version again. Throws when no downgrade is enabled. */
  cancelEtcdDowngrade(target: TalosTarget, options: Signalled): Promise<void>;
}

const FIRST_WITH_LIFECYCLE = 13;
/** The META key that names the fallback boot entry. */
const META_UPGRADE = 0x06;
const CALL_MS = 30_000;
/** Talos lets an etcd call hang until its deadline while etcd is down. */
const ETCD_CALL_MS = 10_000;
/** Long enough for an image pull over a slow link. */
const PULL_MS = 30 * 60_000;

const STATUS = { namespace: "runtime", type: "MachineStatuses.runtime.talos.dev", id: "machine" };

/** The error codes with which Talos refuses a call, as opposed to connection errors. */
const REFUSALS = [
  "unknown",
  "invalidArgument",
  "notFound",
  "failedPrecondition",
  "unimplemented",
  "permissionDenied",
];

/** Creates the calls over a table of sessions. */
export function upgradeCalls(sessions: Pick<TalosSessions, "open">): UpgradeCalls {
  return {
    pullInstaller: (target, what, { signal }) => pull(sessions.open(target), what, signal),
    replaceSystem: async (target, what, { signal }) => {
      const session = sessions.open(target);
      if (await isGoingDown(session, signal)) return { kind: "reboots" };
      try {
        return await replace(session, what, signal);
      } catch (error) {
        // The error may be caused by an earlier call that is still running and whose reply was
        // lost.
        const words = formatError(error);
        if (!REFUSALS.includes(codeOf(error) ?? "") || /in progress|\block(?:ed)?\b/.test(words)) {
          throw error;
        }
        return await isGoingDown(session, signal)
          ? { kind: "reboots" }
          : { kind: "refused", words };
      }
    },
    bootNewSystem: async (target, { signal, isPowerCycle }) => {
      const mode = RebootRequest_Mode[isPowerCycle ? "POWERCYCLE" : "DEFAULT"];
      await sessions.open(target).machine.reboot({ mode }, { signal, timeoutMs: CALL_MS });
    },
    dropFallback: async (target, { signal }) => {
      try {
        await sessions.open(target).machine.metaDelete({ key: META_UPGRADE }, {
          signal,
          timeoutMs: CALL_MS,
        });
      } catch (error) {
        // From Talos 1.13.10 on the key is protected, and only Talos itself deletes it.
        if (codeOf(error) !== "notFound" && codeOf(error) !== "permissionDenied") throw error;
      }
    },
    etcdStorageVersion: async (target, { signal }) => {
      const options = { signal, timeoutMs: ETCD_CALL_MS };
      const { messages } = await sessions.open(target).machine.etcdStatus({}, options);
      return messages[0]?.memberStatus?.storageVersion ?? "";
    },
    enableEtcdDowngrade: async (target, version, { signal }) => {
      const { machine } = sessions.open(target);
      await machine.etcdDowngradeValidate({ version }, { signal, timeoutMs: CALL_MS });
      await machine.etcdDowngradeEnable({ version }, { signal, timeoutMs: CALL_MS });
    },
    cancelEtcdDowngrade: async (target, { signal }) => {
      const options = { signal, timeoutMs: ETCD_CALL_MS };
      await sessions.open(target).machine.etcdDowngradeCancel({}, options);
    },
  };
}

function usesLifecycle({ running, hasInstallArgs, state }: UpgradeParameters): boolean {
  return talosMinor(running) >= FIRST_WITH_LIFECYCLE &&
    (!hasInstallArgs || state === "maintenance");
}

async function pull(
  { machine, images }: TalosSession,
  what: UpgradeParameters,
  signal: AbortSignal,
): Promise<void> {
  const options = { signal, timeoutMs: PULL_MS };
  if (usesLifecycle(what)) {
    await pullSystemImage({ images }, what.image, options);
    return;
  }
  // `MachineService.Upgrade` uses the CRI containerd, which may not run on an unhealthy machine.
  if (what.state !== "healthy") return;
  try {
    await pullCriImage({ machine, images }, CONTAINERD.namespace, what.image, options);
  } catch (error) {
    if (codeOf(error) !== "unimplemented") throw error;
  }
}

async function replace(
  session: TalosSession,
  what: UpgradeParameters,
  signal: AbortSignal,
): Promise<UpgradeCallResult> {
  const { machine, lifecycle } = session;
  const { image, state } = what;
  const options = { signal, timeoutMs: PULL_MS };
  // A healthy machine has pulled the image before its drain, and only reports the name.
  const imageName = usesLifecycle(what) ? await pullSystemImage(session, image, options) : image;
  if (state === "healthy" && what.hasEtcd) {
    // Errors are ignored: the transfer fails with a single member or during an election.
    await machine.etcdForfeitLeadership({}, { signal, timeoutMs: CALL_MS }).catch(() =>
      signal.throwIfAborted()
    );
  }
  if (!usesLifecycle(what)) {
    // Quorum was checked for the rollout slot. An unhealthy member could not take the upgrade lock.
    const rebootMode = UpgradeRequest_RebootMode[what.isPowerCycle ? "POWERCYCLE" : "DEFAULT"];
    await machine.upgrade(
      { image, rebootMode, preserve: state !== "maintenance", force: state === "unhealthy" },
      options,
    );
    return { kind: "reboots" };
  }
  const { exitCode, words } = await followInstaller(
    lifecycle.upgrade({ containerd: CONTAINERD, source: { imageName } }, options),
  );
  if (exitCode === undefined) throw new CodedError("unavailable", words);
  return exitCode === 0 ? { kind: "installed" } : { kind: "refused", words };
}

async function isGoingDown({ state }: TalosSession, signal: AbortSignal): Promise<boolean> {
  const { resource } = await state.get(STATUS, { signal, timeoutMs: CALL_MS });
  const { stage } = fromBinary(
    MachineStatusSpecSchema,
    resource?.spec?.protoSpec ?? new Uint8Array(),
  );
  return stage === Stage.MACHINE_STAGE_UPGRADING || stage === Stage.MACHINE_STAGE_REBOOTING;
}
