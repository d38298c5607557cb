// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Tracks the Talos installation of every cluster machine. From Talos 1.14 on it also runs the
 * installer.
 *
 * @module
 */

import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import type { Clock } from "../../../lib/base/clock.ts";
import { codeOf, formatError } from "../../../lib/base/errors.ts";
import { redactParameters } from "../../../lib/base/redact.ts";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { derived, one, outside, parent, readInputs } from "../../../lib/cosi/inputs.ts";
import { BlockedError } from "../../../lib/cosi/plan.ts";
import { ClusterConfigVersion } from "../../../resources/cluster/cluster_identity.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import {
  ClusterMachineConfigStatus,
  MachineConfigGenOption,
} from "../../../resources/config/machine_config.ts";
import { ANNOTATION_LAST_FAILURE, LABEL_CLUSTER } from "../../../resources/labels.ts";
import {
  MachineInstallation,
  MachineInstallDiskStatus,
} from "../../../resources/machine/installation.ts";
import { PRESENT_STATUS } from "../../machines/inventory/present_status.ts";
import { WRITTEN_NODE_TOKEN } from "../../machines/inventory/written_node_token.ts";
import { MachineStatusSnapshot } from "../../../resources/machine/machine.ts";
import type { TalosApi } from "../../../talos/api.ts";
import {
  createInstallCheck,
  type ImagePorts,
  INSTALL_RISK_SOURCES,
} from "../../safety/risk/image_change.ts";
import { CLUSTER_LOCK } from "../../safety/guards/slot_state.ts";
import { LIVE_STATUS } from "../../shared/live_status.ts";
import { BOOT, TARGET } from "../../shared/talos_target.ts";
import { MACHINE_SETTINGS } from "../../shared/machine_settings.ts";
import { imageOfMachine, type InstallImageSource } from "../../config/install/install_image.ts";
import { afterFailure, planMachineInstallation } from "../../config/install/installation_plan.ts";
import { clear } from "../../safety/guards/guards.ts";
import { RESTORED_INSTALL_HOLD } from "./installation_gate.ts";
import {
  createDiskCheck,
  findDiskHold,
  INSTALL_DISK_SOURCES,
  prepareDisk,
} from "./install_disk_check.ts";
import { findInstallPause, INSTALL_PAUSE_SOURCES } from "./install_pause.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";

/** The Talos calls of an installation. */
export type InstallPort = Pick<TalosApi, "readDisks" | "destroyArray" | "install" | "reboot">;

/** High, so that a slow image pull on one machine does not delay other machines. */
const CONCURRENCY = 256;
const ACT_TIMEOUT_MS = 60 * 60_000;
/** How often an installer that an earlier call has started is checked, in ms. */
const BUSY_POLL_MS = 2_000;

function inputsOf(installImages: InstallImageSource, clock: Clock) {
  return {
    current: one(MachineInstallation),
    contract: derived(
      { version: parent(ClusterConfigVersion, LABEL_CLUSTER) },
      ({ version }) => version?.spec.version ?? "",
    ),
    status: PRESENT_STATUS,
    words: derived(
      { snapshot: one(MachineStatusSnapshot) },
      ({ snapshot }) => snapshot?.metadata.annotations[ANNOTATION_LAST_FAILURE] ?? "",
    ),
    told: one(ClusterMachineConfigStatus),
    disk: one(MachineInstallDiskStatus),
    diskCheck: INSTALL_DISK_SOURCES,
    image: derived(
      {
        genOptions: one(MachineConfigGenOption),
        version: parent(ClusterConfigVersion, LABEL_CLUSTER),
        settings: MACHINE_SETTINGS,
      },
      ({ genOptions, version, settings }) =>
        version && imageOfMachine(genOptions, version, installImages, settings),
    ),
    lock: CLUSTER_LOCK,
    restoredInstallHold: RESTORED_INSTALL_HOLD,
    pauses: INSTALL_PAUSE_SOURCES,
    imageRisk: INSTALL_RISK_SOURCES,
    nodeToken: WRITTEN_NODE_TOKEN,
    live: LIVE_STATUS,
    target: TARGET,
    boot: BOOT,
    nowMs: outside(() => clock.nowMs()),
  };
}

export function machineInstallationController(
  ports: ImagePorts & {
    readonly talos: InstallPort;
    readonly installImages: InstallImageSource;
  },
): Controller {
  const { talos, clock, installImages } = ports;
  const checkImage = createInstallCheck(ports);
  return defineController({
    name: "config.MachineInstallationController",
    primary: ClusterMachine,
    inputs: inputsOf(installImages, clock),
    output: MachineInstallation,
    concurrency: CONCURRENCY,
    actTimeoutMs: ACT_TIMEOUT_MS,
    gather: async (machine, reader, { inputs, signal }) => ({
      checkDisk: createDiskCheck(talos, machine, reader),
      installHold: inputs.restoredInstallHold ??
        (inputs.live?.stage === Stage.MACHINE_STAGE_MAINTENANCE
          ? await findInstallPause(machine, reader, inputs.nowMs)
          : undefined) ??
        await findDiskHold(machine, inputs.live, reader) ??
        await checkImage(machine, inputs.live, reader, signal),
      readLock: () => readInputs({ lock: CLUSTER_LOCK }, machine, reader),
    }),
    plan: planMachineInstallation,
    act: async (_machine, action, { signal, facts }) => {
      const { target } = action;
      const cleared = async () => clear(target, { operation: "install" }, await facts.readLock());
      if (action.kind === "reboot") return await talos.reboot(await cleared(), { signal });
      const checkDisk = () => facts.checkDisk(target, action.disk, signal);
      await checkDisk();
      const destroyArray = async (path: string) =>
        await talos.destroyArray(await cleared(), path, { signal });
      const afterPull = async (): Promise<void> => {
        await prepareDisk(checkDisk, destroyArray);
        await cleared();
      };
      const { failures = 0, error: earlier = "" } = facts.current?.spec ?? {};
      const failed = (words: string) =>
        afterFailure(failures, redactParameters(words), clock.nowMs());
      const permitted = await cleared();
      try {
        const result = await talos.install(permitted, { ...action, afterPull }, { signal });
        if (result.kind === "installed") {
          return { installed: true, systemDisk: action.disk, error: "" };
        }
        if (result.kind === "failed") return failed(result.words);
        // The first error names the cause; the last one only says that the disk cannot boot.
        return { error: earlier || redactParameters(result.words), wipedInBoot: target.boot };
      } catch (error) {
        if (signal.aborted || codeOf(error) === undefined) throw error;
        // The next plan reports the lock.
        if (error instanceof BlockedError) return {};
        return codeOf(error) === "failedPrecondition"
          ? { retryAt: timestampFromMs(clock.nowMs() + BUSY_POLL_MS) }
          : failed(formatError(error));
      }
    },
  });
}
