// SPDX-License-Identifier: AGPL-3.0-or-later

/** Declares what a task owns on its host, by the module and the parameters that the host gets. @module */

import { resolve } from "node:path/posix";
import { ANSIBLE } from "./ansible_states.ts";
import { keyOf } from "./ssh_key.ts";

type Params = Readonly<Record<string, unknown>>;

/** `subject` identifies the owned thing on a host, and names it in messages. */
export type Claim =
  & { readonly subject: string }
  & (
    /** Sets the whole content. With `isReplaceable`, a later stage of a scenario may set another. */
    | { readonly kind: "content"; readonly content: unknown; readonly isReplaceable: boolean }
    | { readonly kind: "keys"; readonly keys: ReadonlySet<string>; readonly isExclusive: boolean }
    /** Creates the path `subject`, or with `isEdit` also changes an existing file. */
    | { readonly kind: "path"; readonly isEdit: boolean }
    /** Removes everything but `names` from the directory `subject`. */
    | { readonly kind: "purge"; readonly names: readonly string[] }
    /** Removes the subject, which ends the earlier claims. */
    | { readonly kind: "removal" }
  );

function pathOf(path: unknown): string {
  return resolve("/", String(path));
}

function path(place: unknown, isEdit: boolean): Claim {
  return { kind: "path", subject: pathOf(place), isEdit };
}

function file(place: unknown, content: unknown): Claim[] {
  if (content === undefined || content === null) return [path(place, false)];
  const subject = `the file "${pathOf(place)}"`;
  return [path(place, true), { kind: "content", subject, content, isReplaceable: true }];
}

/** Two tasks that name the same marker mean the same block; two that name none do so by mistake. */
function block(place: unknown, marker: unknown, content: unknown, noun = "block"): Claim[] {
  const subject = `the ${noun} with the ${marker ? `marker "${marker}"` : "default marker"} in "${
    pathOf(place)
  }"`;
  if (!content) return [{ kind: "removal", subject }];
  return [path(place, true), { kind: "content", subject, content, isReplaceable: Boolean(marker) }];
}

function sshKeys(user: unknown, lines: unknown, isExclusive: boolean): Claim[] {
  if (!Array.isArray(lines)) return [];
  const keys = lines.flatMap((line) => keyOf(String(line)) ?? []);
  if (keys.length < lines.length) return [];
  return [{ kind: "keys", subject: `the SSH keys of "${user}"`, keys: new Set(keys), isExclusive }];
}

function directory({ path: place, purge, files, streams, links }: Params): Claim[] {
  if (purge !== true || typeof files !== "object") return [path(place, false)];
  const names = [files, streams, links].flatMap((each) => Object.keys(each ?? {}));
  return [path(place, false), { kind: "purge", subject: pathOf(place), names }];
}

function removal({ path }: Params): Claim[] {
  return [{ kind: "removal", subject: pathOf(path) }];
}

const CLAIMS = new Map(Object.entries<(params: Params) => Claim[]>({
  "core.file.present": (p) => file(p.path, p.content ?? p.content_base64 ?? p.stream ?? p.src),
  "core.file.symlink": (p) => file(p.path, p.target),
  "core.file.absent": removal,
  "core.url.fetched": (p) => file(p.path, p.checksum ?? p.url),
  "core.directory.present": directory,
  "core.directory.absent": removal,
  "core.line.present": (p) => [path(p.path, false)],
  "core.block.present": (p) => block(p.path, p.marker, p.block),
  "core.block.absent": (p) => block(p.path, p.marker, ""),
  "core.archive.extracted": (p) => [path(p.dest, false)],
  "core.git.cloned": (p) => [path(p.path, false)],
  "core.git.pulled": (p) => [path(p.path, false)],
  "core.user.present": (p) => sshKeys(p.name, p.ssh_keys, p.ssh_keys_exclusive === true),
  "core.cron.present": (p) =>
    file(`/etc/cron.d/${p.name}`, [p.schedule, p.command, p.user ?? "root"]),
  "core.sysctl.applied": (p) =>
    file(`/etc/sysctl.d/${String(p.filename).replace(/\.conf$/, "")}.conf`, p.settings),
  [ANSIBLE]: (p) => claimsOf(String(p.module), Object(p.args)),
  "ansible.builtin.blockinfile": (p) =>
    block(
      p.path ?? p.dest ?? p.destfile ?? p.name,
      [p.marker, p.marker_begin, p.marker_end].filter(Boolean).join(" "),
      p.state === "absent" ? "" : p.block ?? p.content,
      "Ansible block",
    ),
  "ansible.posix.authorized_key": (p) =>
    p.path || p.state === "absent" ? [] : sshKeys(
      p.user,
      String(p.key).trim().split("\n"),
      /^(?:true|yes)$/i.test(String(p.exclusive)),
    ),
}));

export function claimsOf(module: string, params: Params): Claim[] {
  return CLAIMS.get(module)?.(params) ?? [];
}
