// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The shell command that starts the agent on a host. The command is a constant: user names, paths
 * and the sudo password follow on standard input, so no shell ever parses them.
 *
 * The command answers `present` and starts the agent if the host has one. Otherwise it answers with
 * the host's system, and reads a line with a size and a decompressor, and then the executable.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import { VERSION } from "../../lib/base/version.ts";

/** The prefix of the command's reply line. Login scripts may print other lines before it. */
export const MARK = "soul-stack:";

/** How to start the agent on a host. */
export interface AgentStart {
  /** The path at which the agent may be installed. */
  readonly soulPath: string;
  /** Installs an uploaded executable at `soulPath`. */
  readonly installs?: boolean;
  /** Identifies the executable in the host's cache. Without an ID, an upload is removed again. */
  readonly cacheId?: string | undefined;
  readonly sudo?: { readonly user: string; readonly password?: string | undefined } | undefined;
}

/** The command's reply if sudo needs a password, which it then reads twice. */
export const ASKS_PASSWORD = "password";

/**
 * Runs its argument, with sudo if the first line names a user. If the client has a password, the
 * command replies whether sudo needs it, because sudo can log the input of what it runs. The
 * password is checked separately: after a wrong one, sudo would take the next lines for attempts.
 */
const SWITCH_USER = [
  "read -r user",
  "read -r offered",
  '[ -n "$user" ] || exec sh -c "$1" soul',
  '[ -n "$offered" ] || exec sudo -n -H -u "$user" -- sh -c "$1" soul',
  'if sudo -k -n -u "$user" -- sh -c : </dev/null >/dev/null 2>&1',
  `then echo; echo ${MARK} trusted; exec sudo -n -H -u "$user" -- sh -c "$1" soul`,
  "fi",
  `echo; echo ${MARK} ${ASKS_PASSWORD}`,
  "IFS= read -r password",
  'printf "%s\\n" "$password" | sudo -k -S -p "" -u "$user" -- sh -c : || exit',
  'exec sudo -k -S -p "" -H -u "$user" -- sh -c "$1" soul',
];

const FUNCTIONS = [
  'scratch() { d=$(mktemp -d "$1/soul.XXXXXXXX"); }',
  'temporary() { scratch "${TMPDIR:-/var/tmp}"; c=; export TMPDIR="$d" DENO_DIR="$d"; }',
  'start() { [ -n "$d" ] || exec "$@"; "$@"; exit; }',
  `present() { echo; echo ${MARK} present; start "$@"; }`,
  // sshd reads up to 256 KiB for each 64 KiB that a pipe takes, and copies its whole backlog for each
  // packet. Pipes of 1 MiB save a third of the host's CPU time. 1031 is F_SETPIPE_SZ.
  'enlarge() { perl -e "fcntl STDIN,1031,1048576; fcntl STDOUT,1031,1048576" 2>/dev/null || :; }',
  // `head` copies 8 KiB at a time. The large blocks of GNU dd save a quarter of the time to unpack.
  'receive() { enlarge; case $(dd --version 2>/dev/null </dev/null) in *"Free Software"*) ' +
  'dd bs=1M count="$1" iflag=count_bytes,fullblock 2>/dev/null;; *) head -c "$1";; esac; }',
  // The cache holds code, so it is used only if no other user can write to it or replace it.
  'private() { [ -O "$HOME" ] && { [ -d "$c" ] || (umask 077; mkdir -p "$c") 2>/dev/null; } && ' +
  '[ -O "$c/.." ] && [ -O "$c" ] && [ -w "$c" ] && ' +
  'w=$(find "$HOME/." "$HOME/.cache/." "$c/." -prune "(" -perm -020 -o -perm -002 ")") && [ -z "$w" ]; }',
];

const START_INSTALLED = [
  'if [ -x "$p" ]',
  'then s=$(stat -Lc %d:%i:%s:%Y:%Z "$p" 2>/dev/null) || s=$$',
  "o=",
  // Asking for the version costs a start of the program, so the answer is stored for this file.
  '[ -f "$DENO_DIR/version" ] && read -r o v <"$DENO_DIR/version" || :',
  '[ "$o" = "$s" ] || { v=$("$p" version 2>/dev/null </dev/null) && echo "$s $v" >"$DENO_DIR/version"; } || v=',
  `case " $v $p" in *" ${VERSION} "*/soul) present "$p" apply;; *" ${VERSION} "*) present "$p" soul apply;; esac`,
  "fi",
];

const UPLOAD = [
  'if [ -n "$a" ]',
  'then scratch "$c"',
  ': >"$d/batuta"',
  'chmod 755 "$d/batuta"',
  // The home folder may be mounted with noexec.
  '[ -x "$d/batuta" ] || { rm -rf "$d"; d=; a=; }',
  "fi",
  '[ -n "$d" ] || temporary',
  `echo; echo ${MARK} $(uname -sm) $(command -v zstd >/dev/null && echo zstd)`,
  "read -r size unpack",
  'receive "$size" | "$unpack" -d >"$d/batuta"',
  'chmod 755 "$d/batuta"',
  '[ "$install" = no ] || { cp "$d/batuta" "$p.$$"; mv -f "$p.$$" "$p"; }',
  '[ -n "$a" ] || start "$d/batuta" soul apply',
  'mv -f "$d/batuta" "$a"',
  'rm -rf "$d"',
  "d=",
  'for f in "$c"/agent-*; do [ "$f" = "$a" ] || rm -f "$f"; done',
  'find "$c"/soul.* -prune -mtime +0 -exec rm -rf {} + 2>/dev/null || :',
  'start "$a" soul apply',
];

const START_AGENT = [
  "set -e",
  // Skips the password if sudo asked for it only the first time.
  `until [ "$line" = ${MARK} ]; do read -r line; done`,
  "read -r id install",
  "IFS= read -r p",
  ...FUNCTIONS,
  "d=",
  "a=",
  'trap "[ -z \\"\\$d\\" ] || rm -rf \\"\\$d\\"" EXIT',
  "trap exit HUP INT TERM PIPE",
  'c="$HOME/.cache/soul-stack"',
  // The runtime's code cache lasts wherever the executable does.
  'if { [ "$id" != - ] || [ -x "$p" ]; } && private; then export DENO_DIR="$c/runtime"; else temporary; fi',
  '[ -d "$DENO_DIR" ] || mkdir "$DENO_DIR" 2>/dev/null || :',
  ...START_INSTALLED,
  '[ -z "$c" ] || [ "$id" = - ] || a="$c/agent-$id"',
  // An ID starts with the size, which reveals a file that a crash has truncated.
  'if [ -x "$a" ] && [ $(wc -c <"$a") = "${id%-*}" ]; then present "$a" soul apply; fi',
  ...UPLOAD,
];

/** One line without nested single quotes, so that every login shell accepts it. */
export const REMOTE_COMMAND: string = `exec sh -c '${SWITCH_USER.join("; ")}' soul '${
  START_AGENT.join("; ")
}'`;

/**
 * Returns the parts of the input of {@linkcode REMOTE_COMMAND}, in order. `password` is empty if
 * there is none, and is sent only after the reply {@linkcode ASKS_PASSWORD}.
 */
export function formatStart(
  { soulPath, installs, cacheId = "-", sudo }: AgentStart,
): Record<"user" | "password" | "agent", string> {
  const { user = "", password = "" } = sudo ?? {};
  if (/[\n\0]/.test(user + password + soulPath)) {
    throw new CodedError(
      "invalidArgument",
      "The sudo user, the sudo password and the agent's path must not contain a line break",
    );
  }
  const isOffered = user !== "" && password !== "";
  return {
    user: `${user}\n${isOffered ? "yes" : ""}\n`,
    password: isOffered ? `${password}\n${password}\n` : "",
    agent: `${MARK}\n${cacheId} ${installs ? "yes" : "no"}\n${soulPath}\n`,
  };
}
