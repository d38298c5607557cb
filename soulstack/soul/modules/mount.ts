// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Implements `core.mount`, which manages mounts and their `/etc/fstab` entries. An entry is written
 * only after the mount succeeded, because a wrong entry can block the next boot.
 *
 * @module
 */

import { resolve } from "node:path";
import { parseSize } from "../../../lib/lang/size.ts";
import { failure } from "../host/failure.ts";
import { directorySteps, fileSteps } from "../host/file_steps.ts";
import { realPathOf } from "../host/files.ts";
import { type Host, runUnchecked } from "../host/host.ts";
import { editLines, putLine } from "../host/lines.ts";
import { formatMount, listMounts, type Mount, parseMount } from "../host/mounts.ts";
import { type Module, type Plan, programStep, type Step } from "../host/plan.ts";

const FSTAB = "/etc/fstab";

/** Options that the kernel reports for every file system, each with its opposite. */
const FLAGS = [["ro", "rw"], ["nosuid", "suid"], ["nodev", "dev"], ["noexec", "exec"], [
  "noatime",
  "atime",
]] as const;

function isBind({ opts }: Mount): boolean {
  return /(?:^|,)r?bind(?:,|$)/.test(opts);
}

/**
 * Returns the `size` option in 64 KiB pages, because the kernel rounds it to pages of at most that
 * size. Returns `undefined` for a percentage.
 */
function sizeIn({ opts }: Mount): number | undefined {
  const size = parseSize(
    /(?:^|,)size=(\w+)(?:,|$)/.exec(opts)?.[1]?.replace(/[a-z]$/i, "$&i") ?? "",
  );
  return size && Math.ceil(size / 65_536);
}

/** Compares only `FLAGS` and the tmpfs size. File systems report other options inconsistently. */
function hasOptions(now: Mount, wanted: Mount): boolean {
  const size = sizeIn(wanted);
  if (now.fstype === "tmpfs" && size !== undefined && size !== (sizeIn(now) ?? size)) return false;
  return FLAGS.every(([on, off]) => {
    const last = wanted.opts.split(",").findLast((option) => option === on || option === off);
    return last === undefined || now.opts.split(",").includes(on) === (last === on);
  });
}

async function hasSource(host: Host, now: Mount, wanted: Mount): Promise<boolean> {
  const isSameFile = async (one: string, other: string) =>
    (await runUnchecked(host, ["test", one, "-ef", other])).code === 0;
  const answer = async (...command: string[]) => (await runUnchecked(host, command)).stdout.trim();
  if (isBind(wanted)) return await isSameFile(wanted.source, now.path);
  // For tmpfs, the source is only a label.
  if (now.fstype === "tmpfs") return wanted.fstype === "tmpfs";
  if (resolve("/", now.source) === resolve("/", wanted.source)) return true;
  const source = /^[A-Z]+=/.test(wanted.source)
    ? await answer("findfs", wanted.source)
    : wanted.source;
  return await isSameFile(source, now.source) ||
    now.source.startsWith("/dev/loop") &&
      await isSameFile(source, await answer("losetup", "-n", "-O", "BACK-FILE", now.source));
}

/** Normalizes a mount point. Deno cannot resolve paths below /dev, /proc and /sys. */
function mountPointOf(path: string): string {
  return isKernelPath(path) ? resolve(path) : realPathOf(path);
}

function isKernelPath(path: string): boolean {
  return /^\/(?:dev|proc|sys)(?:\/|$)/.test(resolve(path));
}

function coveringStep(host: Host, path: string, summary: string, command: readonly string[]): Step {
  return {
    ...programStep(host, summary, command),
    foresee: () => isKernelPath(path) || host.files.foresee(path, "unknown"),
  };
}

async function listMountsAt(host: Host, path: string): Promise<Mount[]> {
  return (await listMounts(host)).filter((mount) =>
    mount.path === path && mount.fstype !== "autofs"
  );
}

async function mountSteps(host: Host, wanted: Mount, hasNewOptions: boolean): Promise<Step[]> {
  const { source, fstype, opts } = wanted;
  const path = mountPointOf(wanted.path);
  const exists = isKernelPath(path) || host.files.find(path) !== undefined;
  const now = (await listMountsAt(host, path)).at(-1);
  if (now === undefined) {
    const step = coveringStep(host, path, `mount ${source} at ${path}`, [
      "mount",
      "-t",
      fstype,
      "-o",
      opts,
      "--",
      source,
      path,
    ]);
    return [...exists ? [] : directorySteps(host, path), step];
  }
  if (!await hasSource(host, now, wanted)) {
    throw failure(
      "occupied",
      `Cannot mount "${source}" at "${path}": "${now.source}" (${now.fstype}) is mounted there; unmount it first`,
    );
  }
  if (!hasNewOptions && hasOptions(now, wanted)) return [];
  // With both source and path given, mount does not merge in the options of the old fstab entry.
  return [
    programStep(host, `remount ${path}`, ["mount", "-o", `remount,${opts}`, "--", source, path]),
  ];
}

/** Plans to make `wanted` the only fstab entry for a path, and returns the previous entry. */
async function editFstab(
  host: Host,
  path: string,
  wanted?: Mount,
): Promise<{ steps: Step[]; before: Mount | undefined }> {
  const names = [resolve(path), mountPointOf(path)];
  const isAbout = (text: string) => names.includes(parseMount(text).path.replace(/(?<=.)\/$/, ""));
  let before: Mount | undefined;
  const content = editLines(host.files.read(FSTAB), (lines) => {
    const old = lines.find(({ text }) => isAbout(text))?.text;
    before = old === undefined ? undefined : parseMount(old);
    const fields = wanted && formatMount({ ...wanted, path: before?.path ?? resolve(path) });
    if (before && fields === formatMount(before)) return putLine(lines, isAbout, old);
    // Keep the existing dump and fsck order fields.
    return putLine(
      lines,
      isAbout,
      fields && `${fields} ${old?.trim().split(/\s+/).slice(4).join(" ") || "0 0"}`,
    );
  });
  const options = { addsNothing: !wanted, advice: "move the secret to a credentials file" };
  const steps = wanted || before ? await fileSteps(host, FSTAB, content, {}, options) : [];
  return { steps, before };
}

async function unmountSteps(host: Host, given: string): Promise<Step[]> {
  const path = mountPointOf(given);
  if (path === "/") {
    throw failure("protected", `Cannot unmount "${given}": it is the root of the system`);
  }
  return (await listMountsAt(host, path)).map(() =>
    coveringStep(host, path, `unmount ${path}`, ["umount", "--", path])
  );
}

function planOf(path: string, steps: readonly Step[], result: Plan["result"]): Plan {
  return { subject: `mount "${mountPointOf(path)}"`, steps, result };
}

export const mountModule: Module<"mount"> = {
  async "core.mount.present"(wanted, host) {
    const { steps, before } = await editFstab(host, wanted.path, wanted);
    return planOf(wanted.path, [
      ...await mountSteps(host, wanted, (before?.opts ?? "defaults") !== wanted.opts),
      ...steps,
    ], { mounted: true, in_fstab: true });
  },
  "core.mount.mounted": async (wanted, host) =>
    planOf(wanted.path, await mountSteps(host, wanted, false), { mounted: true }),
  "core.mount.absent": async ({ path }, host) =>
    planOf(path, [...await unmountSteps(host, path), ...(await editFstab(host, path)).steps], {
      mounted: false,
    }),
  "core.mount.unmounted": async ({ path }, host) =>
    planOf(path, await unmountSteps(host, path), { mounted: false }),
};
