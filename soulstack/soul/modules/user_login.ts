// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Plans the parts of `core.user.present` that let a user log in: the home directory, the password
 * and SSH keys. The steps look the account up when they run, since an earlier step may create it.
 *
 * @module
 */

import { dirname } from "node:path";
import { keyOf } from "../../destiny/modules/ssh_key.ts";
import { getIdentity } from "../host/accounts.ts";
import { discard, findOnDisk, setAttributes, temporarySiblingPath } from "../host/disk.ts";
import { failure } from "../host/failure.ts";
import { directorySteps } from "../host/file_steps.ts";
import { realPathOf } from "../host/files.ts";
import { type Host, runChecked, runUnchecked } from "../host/host.ts";
import { type Params, programStep, type Step } from "../host/plan.ts";

type User = Params<"core.user.present">;

const HOME_MODE = 0o700;

// The keys are read and written as the user, who could point root at any file with a link.
const READ_KEYS = 'f=$HOME/.ssh/authorized_keys; [ ! -e "$f" ] || cat -- "$f"';
const WRITE_KEYS = `set -e; umask 077; mkdir -p -- "$HOME/.ssh"; cd -- "$HOME/.ssh"
new=.soul-$$~; trap 'rm -f "$new"' EXIT; cat >"$new"; mv -f "$new" authorized_keys
restorecon -R . 2>/dev/null || :`;

async function createHome(host: Host, name: string): Promise<void> {
  const { uid, gid, home } = await getIdentity(host, name);
  if (findOnDisk(home)) return;
  for (const step of directorySteps(host, dirname(home))) await step.act();
  // The directory gets its owner and name last, so that a half-made home is never taken for done.
  const part = temporarySiblingPath(home);
  host.cleanup.defer(() => discard(part));
  Deno.mkdirSync(part, { mode: HOME_MODE });
  if (findOnDisk("/etc/skel")) await runChecked(host, ["cp", "-RPp", "/etc/skel/.", part]);
  setAttributes(part, { mode: HOME_MODE });
  await runChecked(host, ["chown", "-Rh", `${uid}:${gid}`, part]);
  Deno.renameSync(part, home);
}

function homeSteps({ name, create_home, ssh_keys }: User, home: string, host: Host): Step[] {
  if (!create_home && !ssh_keys?.length || host.files.find(realPathOf(home))) return [];
  return [{
    summary: `create the home directory of ${name}`,
    needsRoot: true,
    act: () => createHome(host, name),
    foresee: () => host.files.foresee(home, "unknown"),
  }];
}

async function passwordSteps({ name, password_hash }: User, host: Host): Promise<Step[]> {
  if (password_hash === undefined) return [];
  if (Deno.uid() !== 0) {
    throw failure("needs_root", `Cannot read the password hash of ${name}: this requires root`);
  }
  const { stdout } = await runUnchecked(host, ["getent", "shadow", name]);
  if (stdout.split(":")[1] === password_hash) return [];
  // Other users could read the hash on a command line.
  const stdin = `${name}:${password_hash}\n`;
  return [programStep(host, `set the password of ${name}`, ["chpasswd", "-e"], { stdin })];
}

/** Returns the lines with each wanted line once. The lines of a key replace its first old line. */
function mergeKeys(
  lines: readonly string[],
  { ssh_keys = [], ssh_keys_exclusive }: User,
): string[] {
  const wanted = Map.groupBy(new Set(ssh_keys.map((line) => line.trim())), keyOf);
  const missing = new Map(wanted);
  const kept = lines.flatMap((line) => {
    const key = keyOf(line);
    if (wanted.has(key)) return missing.delete(key) ? wanted.get(key) ?? [] : [];
    return ssh_keys_exclusive && !/^\s*(?:#|$)/.test(line) ? [] : [line];
  });
  return [...kept, ...[...missing.values()].flat()];
}

async function keySteps(user: User, hasHome: boolean, host: Host): Promise<Step[]> {
  const { name, ssh_keys } = user;
  if (ssh_keys === undefined) {
    if (!user.ssh_keys_exclusive) return [];
    throw failure(
      "invalid_params",
      'Parameter "ssh_keys_exclusive" needs "ssh_keys"; give [] to keep none',
    );
  }
  const asUser = async (script: string, stdin?: string) =>
    await runChecked(host, ["sh", "-c", script], { user: await getIdentity(host, name), stdin });
  const read = async () =>
    (await asUser(READ_KEYS)).match(/[^\n]*\n|[^\n]+/g)?.map((line) => line.trimEnd()) ?? [];
  const before = hasHome ? await read() : [];
  const after = mergeKeys(before, user);
  if (after.join("\n") === before.join("\n")) return [];
  const added = after.filter((line) => !before.includes(line)).length;
  return [{
    summary: `change the SSH keys of ${name}: ${added} added, ${
      before.length + added - after.length
    } removed`,
    async act() {
      await asUser(WRITE_KEYS, mergeKeys(await read(), user).map((line) => `${line}\n`).join(""));
    },
  }];
}

/** Returns the default home directory of a new user. */
async function defaultHomeOf(name: string, host: Host): Promise<string> {
  const { stdout } = await runUnchecked(host, ["useradd", "-D"]);
  return `${/^HOME=(.+)/m.exec(stdout)?.[1] ?? "/home"}/${name}`;
}

/** @param account the user's `passwd` entry, if the user exists */
export async function loginSteps(
  user: User,
  account: readonly string[] | undefined,
  host: Host,
): Promise<Step[]> {
  const home = user.home ?? account?.[5] ?? await defaultHomeOf(user.name, host);
  return [
    ...homeSteps(user, home, host),
    ...await passwordSteps(user, host),
    ...await keySteps(user, home === account?.[5], host),
  ];
}
