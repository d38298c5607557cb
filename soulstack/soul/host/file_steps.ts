// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Plans the steps that bring a file or directory into the desired state. All modules that write
 * files use them.
 *
 * @module
 */

import { dirname } from "node:path";
import type { FileStream } from "../../destiny/modules/file_streams.ts";
import { getAccountId } from "./accounts.ts";
import {
  type Attributes,
  chunksOf,
  type Content,
  type Entry,
  findOnDisk,
  hashOf,
  makeDirectory,
  replaceFile,
  replaceWithLink,
  setAttributes,
  sizeOf,
} from "./disk.ts";
import { failure } from "./failure.ts";
import { describeDifference, withholdDifference } from "./file_diff.ts";
import { receiveFile } from "./file_transfer.ts";
import { realPathOf, resolveParentPath } from "./files.ts";
import { describeExit, type Host, runUnchecked } from "./host.ts";
import type { Step } from "./plan.ts";
import { type Change, classifyLines, forgetLines, type Origin } from "./public_lines.ts";
import { recordOwner } from "./records.ts";
import { narrowForSecret } from "./secret_modes.ts";

/** The default modes. They ignore the umask, so that a task gives the same result on every host. */
export const FILE_MODE = 0o644;
export const DIRECTORY_MODE = 0o755;

export function parseMode(text: string): number {
  return parseInt(text.replace("o", ""), 8);
}

export function formatMode(mode: number): string {
  return mode.toString(8).padStart(4, "0");
}

/** Converts a task's mode, owner and group to numbers. */
export async function resolveAttributes(
  host: Host,
  { mode, owner, group }: Readonly<Record<"mode" | "owner" | "group", string | undefined>>,
): Promise<Attributes> {
  return {
    mode: mode === undefined ? undefined : parseMode(mode),
    uid: owner === undefined ? undefined : await getAccountId(host, "user", owner),
    gid: group === undefined ? undefined : await getAccountId(host, "group", group),
  };
}

/** Whether the user is not the agent's user, so that only root can make it a file's owner. */
export function isOtherUser(uid: number | undefined): boolean {
  return uid !== undefined && uid !== Deno.uid();
}

/** Fails a dry run if the directory of a path is not writable. */
export async function checkWritable(host: Host, path: string): Promise<void> {
  const directory = realPathOf(dirname(path));
  if (host.memory.writable.has(directory) || findOnDisk(directory) === undefined) return;
  // Ask the kernel, because the mode does not reflect ACLs and read-only file systems.
  if ((await runUnchecked(host, ["test", "-w", directory])).code === 0) {
    host.memory.writable.add(directory);
  } else if (!host.files.wouldChange((other) => other === directory)) {
    throw failure(
      "permission_denied",
      `Cannot change "${path}": user ${Deno.uid()} may not write to "${directory}"`,
    );
  }
}

async function simulateEntry(
  host: Host,
  path: string,
  entry: Attributes & Pick<Entry, "kind" | "mode" | "content">,
): Promise<void> {
  const parent = host.files.get(dirname(path), "directory");
  await checkWritable(host, path);
  const { uid = Deno.uid() ?? 0, gid = parent.mode & 0o2000 ? parent.gid : Deno.gid() ?? 0 } =
    entry;
  host.files.foresee(path, { ...entry, uid, gid });
}

/** A dry run transfers nothing, so later tasks cannot know the content. */
async function simulateTransfer(host: Host, path: string): Promise<void> {
  host.files.get(dirname(path), "directory");
  await checkWritable(host, path);
  host.files.foresee(path, "unknown");
}

/** Like chown, clears setuid and setgid when a file gets another owner or group, and no mode. */
function modeAfter(now: Entry, { mode, uid = now.uid, gid = now.gid }: Attributes): number {
  const keepsBits = now.kind !== "file" || uid === now.uid && gid === now.gid;
  return mode ?? now.mode & (keepsBits ? 0o7777 : 0o1777);
}

export function listDifferences(now: Entry, wanted: Attributes): string[] {
  const [mode, { uid = now.uid, gid = now.gid }] = [modeAfter(now, wanted), wanted];
  const shown = (id: number) => id < 0 ? "a new account" : id;
  return [
    ...mode === now.mode ? [] : [`mode ${formatMode(now.mode)} to ${formatMode(mode)}`],
    ...uid === now.uid ? [] : [`owner ${shown(now.uid)} to ${shown(uid)}`],
    ...gid === now.gid ? [] : [`group ${shown(now.gid)} to ${shown(gid)}`],
  ];
}

/** An archive leaves an owner that another task has set, or the two would undo each other. */
async function recordNewOwner(
  host: Host,
  path: string,
  now: Entry | undefined,
  { uid = now?.uid, gid = now?.gid }: Attributes,
): Promise<void> {
  if (now && (uid !== now.uid || gid !== now.gid)) {
    await recordOwner(host, path, uid ?? now.uid, gid ?? now.gid);
  }
}

/** Returns the steps that correct the mode, owner and group of an existing path. */
export function attributeSteps(host: Host, path: string, now: Entry, wanted: Attributes): Step[] {
  const differences = listDifferences(now, wanted);
  const [mode, { uid = now.uid, gid = now.gid }] = [modeAfter(now, wanted), wanted];
  return differences.length === 0 ? [] : [{
    summary: `change ${path}: ${differences.join(", ")}`,
    needsRoot: isOtherUser(now.uid) || isOtherUser(uid),
    act() {
      setAttributes(resolveParentPath(path), { ...wanted, mode });
      return recordNewOwner(host, path, now, wanted);
    },
    foresee() {
      host.files.foresee(path, { ...now, mode, uid, gid });
      return recordNewOwner(host, path, now, wanted);
    },
  }];
}

/** Returns the regular file at a path. A symbolic link counts as absent, because it is replaced. */
export function findFile(host: Host, path: string): Entry | undefined {
  if (path.endsWith("/")) {
    throw failure("wrong_kind", `Cannot use "${path}" as a file: add its name after the "/"`);
  }
  const entry = host.files.findKind(path, "file", "symbolic link");
  return entry?.kind === "file" ? entry : undefined;
}

/** Returns the target of the symbolic link at a path, if there is one. */
export function findLinkTarget(host: Host, path: string): string | undefined {
  if (host.files.find(path)?.kind !== "symbolic link") return undefined;
  return Deno.readLinkSync(resolveParentPath(path));
}

/** Narrows the default mode of a file with a secret, or that replaces a link to a private file. */
export function modeForNewFile(host: Host, path: string, mode = FILE_MODE): number {
  if (host.hasSecret) return mode & 0o700;
  if (findLinkTarget(host, path) === undefined) return mode;
  const target = findOnDisk(realPathOf(path));
  return target?.kind === "file" ? mode & (target.mode | 0o700) : mode;
}

export interface WriteOptions {
  /** A shell command that must accept the new file, whose path replaces `%s`. */
  readonly validate?: string | undefined;
  /** By default, a string is the task's own, and bytes are an edit of the file. */
  readonly origin?: Origin;
  /** Set if the task adds nothing to the file, so that it cannot add its secret. */
  readonly addsNothing?: boolean;
  /** Replaces the usual advice on a file that becomes private. */
  readonly advice?: string;
}

async function validateFile(
  host: Host,
  path: string,
  command: string,
  file: string,
): Promise<void> {
  // A plain path also works inside quotes, as in `sh -c 'check %s'`, where "$1" would be empty.
  const line = /^[\w./~@+-]+$/.test(file)
    ? command.replaceAll("%s", file)
    : command.replace(/(["']?)%s\1/g, () => '"$1"');
  const exit = await runUnchecked(host, ["/bin/sh", "-c", "--", line, "sh", file]);
  if (exit.code === 0) return;
  throw failure(
    "validation_failed",
    `Cannot write "${path}": the new content is not valid, so the file is unchanged. ${
      describeExit(command, exit).replaceAll(file, () => path)
    }`,
  );
}

/** Returns the SHA-256 digest of content on this host or on the sender. */
export async function digestOf(content: Content | FileStream): Promise<string> {
  return "sha256" in content ? content.sha256 : await hashOf(content);
}

async function hasContent(file: Entry, content: Content | FileStream): Promise<boolean> {
  const size = "sha256" in content ? content.size : sizeOf(content);
  return sizeOf(file.content) === size && await hashOf(file.content) === await digestOf(content);
}

/** Returns a step that also updates the host's records, in a real run and in a dry run. */
function followedBy(step: Step, record: () => Promise<void>): Step {
  const then = (work: Step["foresee"]) => async () => {
    await work?.();
    await record();
  };
  return { ...step, act: then(step.act), foresee: then(step.foresee) };
}

/** Returns the steps that give a file this content and these attributes. */
export async function fileSteps(
  host: Host,
  path: string,
  given: Content | FileStream | string,
  named: Attributes = {},
  { validate, addsNothing, advice, ...options }: WriteOptions = {},
): Promise<Step[]> {
  const { origin = { kind: typeof given === "string" ? "task" : "edit" } } = options;
  const content = typeof given === "string" ? new TextEncoder().encode(given) : given;
  const now = findFile(host, path);
  const wanted = addsNothing ? named : narrowForSecret(host, path, now, named, advice);
  if (host.hasSecret || "sha256" in content) await forgetLines(host, path);
  if (now && await hasContent(now, content)) {
    await (await classifyLines(host, { path, before: now, after: now, origin })).record();
    return attributeSteps(host, path, now, wanted);
  }
  const { uid = now?.uid, gid = now?.gid } = wanted;
  const mode = now ? modeAfter(now, wanted) : wanted.mode ?? modeForNewFile(host, path);
  const link = findLinkTarget(host, path);
  const change: Change | undefined = "sha256" in content
    ? undefined
    : { path, before: now, after: { content, mode }, origin };
  const lines = change && await classifyLines(host, change);
  const step: Step = {
    summary: now
      ? `change ${path}: ${["content", ...listDifferences(now, wanted)].join(", ")}`
      : link === undefined
      ? `create ${path}`
      : `replace the symbolic link ${path} (to ${link}) with a file`,
    needsRoot: isOtherUser(uid),
    async diff() {
      if (link !== undefined) return withholdDifference(path, "the file replaces a symbolic link");
      if (!change || !lines) return withholdDifference(path, "the file is streamed");
      return await describeDifference(change, lines.isPublic);
    },
    act() {
      host.files.get(dirname(path), "directory");
      const place = resolveParentPath(path);
      const attributes = { mode, uid, gid, extendedFrom: now && place };
      const check = (file: string) => validate && validateFile(host, path, validate, file);
      return "sha256" in content
        ? receiveFile(host, place, content, attributes, { check })
        : replaceFile(place, chunksOf(content), attributes, { check });
    },
    foresee: () =>
      "sha256" in content
        ? simulateTransfer(host, path)
        : simulateEntry(host, path, { kind: "file", content, mode, uid, gid }),
  };
  return [followedBy(step, async () => {
    await lines?.record();
    await recordNewOwner(host, path, now, wanted);
  })];
}

/** Returns the steps that make a path a symbolic link. They replace a link or a regular file. */
export function linkSteps(
  host: Host,
  path: string,
  target: string,
  wanted: Attributes = {},
): Step[] {
  const now = host.files.findKind(path, "symbolic link", "file");
  const old = findLinkTarget(host, path);
  const { uid, gid } = wanted;
  const differences = now && old !== undefined
    ? [
      ...old === target ? [] : [`target ${old} to ${target}`],
      ...listDifferences(now, { uid, gid }),
    ]
    : undefined;
  if (differences?.length === 0) return [];
  return [{
    summary: differences
      ? `change ${path}: ${differences.join(", ")}`
      : `${
        now ? `replace the file ${path} with a` : `create ${path} as a`
      } symbolic link to ${target}`,
    needsRoot: isOtherUser(uid),
    act() {
      host.files.get(dirname(path), "directory");
      replaceWithLink(resolveParentPath(path), target, wanted);
      return recordNewOwner(host, path, now, wanted);
    },
    async foresee() {
      host.files.get(dirname(path), "directory");
      await checkWritable(host, path);
      host.files.foreseeLink(path);
    },
  }];
}

/** Returns the step that creates a missing directory. */
export function newDirectoryStep(host: Host, path: string, wanted: Attributes = {}): Step {
  // A directory inherits the set-group-id bit unless the task names a mode.
  const attributes = () => {
    const inherited = host.files.get(dirname(path), "directory").mode & 0o2000;
    return { ...wanted, mode: wanted.mode ?? DIRECTORY_MODE | inherited };
  };
  return {
    summary: `create the directory ${path}`,
    needsRoot: isOtherUser(wanted.uid),
    act() {
      const final = attributes();
      const place = resolveParentPath(path);
      // A directory without requested attributes is created with its final mode, unless the umask
      // prevents it. Another process that uses it right away is then not locked out, and a mode
      // that it sets is not overwritten.
      const isPlain = (wanted.mode ?? wanted.uid ?? wanted.gid) === undefined;
      if (makeDirectory(place, isPlain ? DIRECTORY_MODE : 0o700)) {
        const isComplete = isPlain && findOnDisk(place)?.mode === final.mode;
        return isComplete ? undefined : setAttributes(place, final);
      }
      // Another process created it first: keep the attributes that the task does not specify.
      const now = host.files.get(place, "directory");
      if (listDifferences(now, wanted).length > 0) setAttributes(place, wanted);
    },
    foresee: () =>
      simulateEntry(host, path, { ...attributes(), kind: "directory", content: { file: path } }),
  };
}

/** Returns the steps that create a directory and its missing parents. */
export function directorySteps(host: Host, path: string): Step[] {
  const place = realPathOf(path);
  if (host.files.findKind(place, "directory")) return [];
  return [...directorySteps(host, dirname(place)), newDirectoryStep(host, place)];
}

/** Returns the step that removes a path. */
export function removalStep(host: Host, path: string, recursive = false): Step {
  return {
    summary: `remove ${path}`,
    act: () => Deno.remove(resolveParentPath(path), { recursive }),
    async foresee() {
      await checkWritable(host, path);
      host.files.foresee(path, "absent");
    },
  };
}

/** Warns if a path that had nothing to remove looks like a wildcard pattern. */
export function warnOfPattern(host: Host, path: string): void {
  if (/[*?]/.test(path)) {
    host.warnings.add(
      `Wildcards are not expanded, and no file is named "${path}": use a loop or a command`,
    );
  }
}

/** Returns the steps that remove a file or symbolic link, if it exists. */
export async function fileRemovalSteps(host: Host, path: string): Promise<Step[]> {
  const before = findFile(host, path);
  if (before) {
    const change: Change = { path, before, after: undefined, origin: { kind: "edit" } };
    const { isPublic, record } = await classifyLines(host, change);
    const diff = () => describeDifference(change, isPublic);
    return [followedBy({ ...removalStep(host, path), diff }, record)];
  }
  if (host.files.find(path)) return [removalStep(host, path)];
  warnOfPattern(host, path);
  return [];
}
