// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Emulates firmware that tries the network first: it runs an iPXE script and downloads the files
 * that the script names. The files must come from the lab's image factory, whose kernel holds the
 * Talos version and whose initramfs holds the schematic.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import { talosInside } from "../../lib/lang/distribution.ts";
import { readSchematic } from "../images/schematic.ts";
import { countCall, type MachineCore } from "../machine_core.ts";

/** Boots from the network are counted under this name. */
export const NETWORK_BOOT = "network boot";

/** Downloads a text. Emulated machines contact only loopback addresses. */
export async function downloadText(url: string, signal: AbortSignal): Promise<string> {
  if (!/^http:\/\/127\.[\d.]+(?::\d+)?\//.test(url)) {
    throw new CodedError("unavailable", `cannot reach ${url}`);
  }
  const response = await fetch(url, { signal, headers: { connection: "close" } });
  const text = await response.text();
  if (response.ok) return text;
  throw new CodedError("unavailable", `${url} answered with status ${response.status}`);
}

/** Tries the network and then the disk. False if neither boots, or if the power is cut. */
export async function selectBootDevice(
  core: MachineCore,
  url: string,
  signal: AbortSignal,
): Promise<boolean> {
  const hasKernel = await bootFromNetwork(core, url, signal).catch((error) => {
    core.log.debug("network boot failed", { machine: core.hardware.uuid, error });
    return false;
  });
  return !signal.aborted && (hasKernel || core.disk.installation !== undefined);
}

/**
 * Runs the script at a URL, and makes its kernel the machine's boot media.
 *
 * @returns False if the script returns to the firmware.
 */
async function bootFromNetwork(
  core: MachineCore,
  url: string,
  signal: AbortSignal,
): Promise<boolean> {
  const [magic, ...lines] = (await downloadText(url, signal)).split("\n");
  if (magic !== "#!ipxe") throw new CodedError("invalidArgument", `${url} is no iPXE script`);
  const loaded = { kernel: "", initramfs: "", args: "" };
  for (const line of lines) {
    const [command = "", ...words] = line.replaceAll("${uuid}", core.hardware.uuid)
      .replaceAll("${buildarch}", "x86_64").split(" ");
    const [first = "", last = ""] = [words[0], words.at(-1)];
    if (command === "exit") return false;
    if (command === "chain") return await bootFromNetwork(core, last, signal);
    if (command === "boot") return start(core, loaded);
    if (command === "sleep") await core.clock.sleep(+first * 1000 / core.pace.speed, signal);
    else if (command === "initrd") loaded.initramfs = await downloadText(last, signal);
    else if (command === "kernel") {
      loaded.kernel = await downloadText(first, signal);
      loaded.args = words.slice(1).join(" ");
    } else if (command !== "echo" && command !== "") {
      throw new CodedError("invalidArgument", `${command}: command not found`);
    }
  }
  return false;
}

function start(core: MachineCore, loaded: Record<"kernel" | "initramfs" | "args", string>): true {
  const version = /\bv\d+\.\d+[\w.-]*/.exec(loaded.kernel)?.[0];
  if (version === undefined || loaded.initramfs === "") {
    throw new CodedError("invalidArgument", "the script loaded no kernel or no initramfs");
  }
  const { id, text } = readSchematic(loaded.initramfs);
  core.kernelArgs = loaded.args;
  core.mediaVersion = talosInside(version)?.replace(/^/, "v") ?? version;
  core.mediaSchematic = id;
  core.mediaSchematicText = text;
  countCall(core, NETWORK_BOOT);
  return true;
}
