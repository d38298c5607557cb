// SPDX-License-Identifier: AGPL-3.0-or-later

/** Checks the mounts and devices of a ContainerConfig. @module */

import {
  addError,
  addProblem,
  type Checks,
  firstProblem,
  isPresent,
  isRepeated,
  pick,
  pickList,
  pickText,
  pickTexts,
  quote,
} from "./checks.ts";
import type { Fields } from "../schema/decode.ts";
import { absolutePathProblem, cleanPath, isUnder } from "./values.ts";

const OPTIONS = ["ro", "rw", "noexec", "nosuid", "nodev", "noatime", "rbind", "rshared"];

/** What the container runtime creates in `/dev`. */
const RESERVED_DEVICE =
  /^\/dev\/(?:console|core|fd|full|mqueue|null|ptmx|pts|u?random|shm|std(?:err|in|out)|tty|zero)(?:\/|$)/;

/** The key under which a mount names a volume. `volume` replaces `userVolume`. */
export function volumeKeyOf(mount: unknown): string {
  return isPresent(mount, "volume") ? "volume" : "userVolume";
}

/** Checks each mount and device, and that no two have one destination. */
export function checkMountsAndDevices(checks: Checks, value: Fields): void {
  const taken = checkMounts(checks, value);
  const volumes = pickList(value, "devices").map((device) => pickText(device, "rawVolume.name"));
  for (const [i, device] of pickList(value, "devices").entries()) {
    const path = `devices[${i}]`;
    const destination = pickText(device, "rawVolume.destination");
    const what = `rawVolume.destination ${quote(destination)}`;
    const [other] = [...taken].find(([, each]) =>
      each === destination || isUnder(each, destination) || isUnder(destination, each)
    ) ?? [];
    const problem = firstProblem(
      [!isPresent(device, "rawVolume"), "exactly one of rawVolume must be set"],
      [volumes[i] === "", "rawVolume.name is required"],
      [destination === "", "rawVolume.destination is required"],
      [destination !== cleanPath(destination), `${what} must be a clean path`],
      [!destination.startsWith("/dev/"), `${what} must be under "/dev/"`],
      [RESERVED_DEVICE.test(destination), `${what} is reserved by the container runtime`],
      [other !== undefined, `${what} overlaps the destination of ${other}`],
      [isRepeated(volumes, i), "the raw volume is already handed to the container"],
    );
    addProblem(checks, problem, path, `${path}: `);
    if (problem === undefined) {
      taken.set(path, destination);
    }
  }
}

/** Returns the clean destinations of the valid mounts, by the path of the mount. */
function checkMounts(checks: Checks, value: Fields): Map<string, string> {
  const destinations = new Set<string>();
  const taken = new Map<string, string>();
  for (const [i, mount] of pickList(value, "mounts").entries()) {
    const path = `mounts[${i}]`;
    const kinds = [volumeKeyOf(mount), "tmpfs", "hostPath"].filter((kind) =>
      isPresent(mount, kind)
    );
    const [kind] = kinds;
    const volume = checks.minor >= 15 ? "volume" : "userVolume";
    const problems = kind === undefined || kinds.length > 1
      ? [`exactly one of ${volume}, tmpfs or hostPath must be set`]
      : mountProblems(pick(mount, kind), kind);
    const destination = pickText(mount, `${kind}.destination`);
    if (problems.length > 0) addError(checks, `${path}: ${problems.join("\n")}`, path);
    else {
      if (destinations.has(destination)) {
        addError(checks, `${path}: duplicate destination ${quote(destination)}`, path);
      }
      destinations.add(destination);
      taken.set(path, cleanPath(destination));
    }
  }
  return taken;
}

function mountProblems(mount: unknown, kind: string): string[] {
  const options = pickTexts(mount, "options");
  const isVolume = kind !== "tmpfs" && kind !== "hostPath";
  return [
    ...isVolume && !isPresent(mount, "name") ? [`${kind}.name is required`] : [],
    ...[...kind === "hostPath" ? ["source"] : [], "destination"].flatMap((field) =>
      absolutePathProblem(`${kind}.${field}`, pickText(mount, field)) ?? []
    ),
    ...options.filter((option) => !OPTIONS.includes(option))
      .map((option) => `unsupported mount option ${quote(option)}`),
    ...options.includes("ro") && options.includes("rw")
      ? ["mount options ro and rw are mutually exclusive"]
      : [],
  ];
}
