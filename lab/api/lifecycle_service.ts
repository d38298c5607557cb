// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * LifecycleService, with which Talos 1.13 and later is installed and upgraded.
 *
 * @module
 */

import type { MessageInitShape } from "@bufbuild/protobuf";
import { CodedError, codeOf, formatError } from "../../lib/base/errors.ts";
import { talosMinor } from "../../lib/lang/version.ts";
import {
  LifecycleService,
  type LifecycleServiceInstallProgressSchema,
} from "../../proto/gen/talos/machine_pb.ts";
import { implementService, type Service } from "../../lib/rpc/grpc/service.ts";
import type { Boot } from "../boot/boot.ts";
import { writeSystem } from "../boot/boot_entries.ts";
import { validateForInstaller } from "../boot/config_validation.ts";
import { systemDiskPath } from "../disk.ts";
import { failsAt, pullInstaller, readInstallerImage } from "../images/installer_image.ts";
import { storedNamesOf } from "../images/stored_names.ts";
import { checkReady } from "../boot/power.ts";
import { publishSystemDisk } from "../resources/volumes.ts";
import { eraseDisk } from "../resources/disk_contents.ts";
import { bootEntryOf } from "../boot/command_line.ts";

/** Exit codes of the installer. A retry cannot fix invalid input. */
const EXIT_INVALID_INPUT = 2;
const EXIT_FAILED = 7;

/** Older installers fail with code 1 and a usage text, and older hosts cut lines apart. */
const FIRST_WITH_PLAIN_OUTPUT = 14;
const USAGE = "Usage:\n  installer install [flags]\n\nGlobal Flags:\n" +
  ["arch", "config", "disk", "extra-kernel-arg", "force", "meta", "platform", "upgrade", "zero"]
    .map((flag) => `      --${flag.padEnd(31)}a setting of the installation or upgrade\n`).join("");

type Progress = { progress: MessageInitShape<typeof LifecycleServiceInstallProgressSchema> };

function messages({ version }: Boot, text: string): Progress[] {
  const piece = talosMinor(version) < FIRST_WITH_PLAIN_OUTPUT ? /.{1,512}/gs : /.*\n/g;
  return Array.from(`${text}\n`.matchAll(piece), ([value]) => ({
    progress: { response: { case: "message", value } },
  }));
}

function exitCode(value: number): Progress {
  return {
    progress: { response: { case: "exitCode", value } },
  };
}

/** Serves `machine.LifecycleService`. Neither call reboots. */
export function lifecycleService(boot: Boot): Service {
  return implementService(LifecycleService, {
    install: async function* ({ source, destination }) {
      const image = checkSource(boot, source?.imageName ?? "");
      if (boot.hasSeenMeta) {
        throw new CodedError("alreadyExists", "machine is already installed");
      }
      const disk = destination?.disk ?? "";
      if (!boot.core.hardware.disks.some(({ name }) => `/dev/${name}` === disk)) {
        throw new CodedError("invalidArgument", `install disk "${disk}" does not exist`);
      }
      yield* streamInstaller(boot, "install", image, async () => {
        const installer = await pullInstaller(boot, image);
        validateForInstaller(boot, installer.version);
        eraseDisk(boot, disk);
        // The partition table comes first, and the bootloader last.
        boot.core.disk.partitioned = disk;
        publishSystemDisk(boot);
        boot.core.changed.fire();
        await boot.core.clock.sleep(boot.core.pace.installMs, boot.signal);
        boot.signal.throwIfAborted();
        if (failsAt(boot.core, image, "install")) {
          throw new CodedError("unknown", "mkfs.xfs: pwrite failed: Input/output error");
        }
        delete boot.core.disk.partitioned;
        const entry = bootEntryOf(boot, image, installer, "lifecycleInstall");
        boot.core.disk.installation = { disk, image, ...installer, ...entry };
        // This call does not flush META: its keys stay in memory until the next MetaWrite.
        if (boot.config !== undefined) boot.core.disk.config = boot.config.text;
        publishSystemDisk(boot);
      });
    },
    upgrade: async function* ({ source }) {
      const image = checkSource(boot, source?.imageName ?? "");
      if (!boot.hasSeenMeta) throw new CodedError("failedPrecondition", "Talos is not installed");
      if (systemDiskPath(boot.core.disk) === undefined) {
        throw new CodedError("internal", "system disk not found");
      }
      yield* streamInstaller(boot, "upgrade", image, async () => {
        await boot.core.clock.sleep(boot.core.pace.installMs, boot.signal);
        boot.signal.throwIfAborted();
        if (boot.core.disk.installation === undefined) {
          throw new CodedError("unknown", "failed to detect bootloader: file does not exist");
        }
        writeSystem(boot, image, await pullInstaller(boot, image), "lifecycleUpgrade");
      });
    },
  });
}

/** Looks an image up by its exact name, and returns the reference with which it was pulled. */
function checkSource(boot: Boot, image: string): string {
  checkReady(boot);
  if (image === "") throw new CodedError("invalidArgument", "source image is required");
  const pulled = [...boot.images].find((each) =>
    Object.values(storedNamesOf(each)).includes(image)
  );
  if (pulled === undefined) {
    throw new CodedError("notFound", `image "${image}" not found: it must be pulled first`);
  }
  return pulled;
}

/** The installer runs to completion even if no client reads its output. */
async function* streamInstaller(
  boot: Boot,
  what: "install" | "upgrade",
  image: string,
  finish: () => Promise<void>,
): AsyncGenerator<Progress> {
  const ending = runInstaller(boot, what, image, finish);
  yield* messages(boot, `running ${what}`);
  const last = await ending;
  boot.signal.throwIfAborted();
  yield* last;
}

async function runInstaller(
  boot: Boot,
  what: "install" | "upgrade",
  image: string,
  finish: () => Promise<void>,
): Promise<Progress[]> {
  boot.busyWith = what;
  try {
    await finish();
    return [...messages(boot, `${what} done`), exitCode(0)];
  } catch (error) {
    const text = `${what} failed: ${formatError(error)}`;
    if (talosMinor(readInstallerImage(image)?.version ?? boot.version) < FIRST_WITH_PLAIN_OUTPUT) {
      return [...messages(boot, `Error: ${text}\n${USAGE}\n${text}`), exitCode(1)];
    }
    const code = codeOf(error) === "invalidArgument" ? EXIT_INVALID_INPUT : EXIT_FAILED;
    return [...messages(boot, text), exitCode(code)];
  } finally {
    boot.busyWith = undefined;
  }
}
