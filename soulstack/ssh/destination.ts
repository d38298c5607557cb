// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Validates host names, users and jump hosts, and builds the arguments of `ssh` from them. The
 * formats are strict because `ssh` pastes these values into the shell command of a proxy.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import { REMOTE_COMMAND } from "./remote_command.ts";

/** Where and as whom to log in. The SSH configuration supplies the missing values. */
export interface Destination {
  readonly host: string;
  readonly port?: number | undefined;
  readonly user?: string | undefined;
  readonly jump?: string | undefined;
}

/** The format of a value, and the words that complete "must be …". */
export interface Format {
  readonly pattern: RegExp;
  readonly wanted: string;
}

const [NAME, IPV6, USER] = [
  "\\w[\\w.-]{0,252}",
  "[\\da-fA-F]{0,4}:[\\da-fA-F:.]{2,44}",
  "\\w[\\w.@-]{0,63}",
];
const HOP = `(?:${USER}@)?(?:${NAME}|\\[${IPV6}\\])(?::\\d{1,5})?`;

export const HOST_FORMAT: Format = {
  pattern: new RegExp(`^(?:${NAME}|(?=.*:.*:)${IPV6}|::\\d)$`),
  wanted: "a host name or an IP address",
};
export const USER_FORMAT: Format = {
  pattern: new RegExp(`^${USER}$`),
  wanted: "the name of a user",
};
export const JUMP_FORMAT: Format = {
  pattern: new RegExp(`^${HOP}(?:,${HOP}){0,4}$`),
  wanted: "[USER@]HOST[:PORT], or up to five of them separated by commas",
};

/** Options that override the SSH configuration, because the protocol depends on them. */
const OPTIONS = [
  "BatchMode=yes",
  "ConnectTimeout=20",
  "ServerAliveInterval=15",
  "ClearAllForwardings=yes",
  "RemoteCommand=none",
  "PermitLocalCommand=no",
  "LogLevel=ERROR",
];

/** Returns the value. @throws CodedError `invalidArgument`, naming `subject`. */
export function checkFormat(subject: string, value: string, { pattern, wanted }: Format): string {
  if (pattern.test(value)) return value;
  throw new CodedError(
    "invalidArgument",
    `${subject} must be ${wanted}: got ${JSON.stringify(value.slice(0, 300))}`,
  );
}

/** Quotes a path for an `ssh` option, in which `%` starts a token and a space separates values. */
export function pathOption(path: string): string {
  return JSON.stringify(path.replaceAll("%", "%%"));
}

/** Returns the arguments with which `ssh` starts the agent. `flags` come from the program. */
export function sshArguments(
  { host, port, user, jump }: Destination,
  flags: readonly string[],
): string[] {
  return [
    "-T",
    ...OPTIONS.map((option) => `-o${option}`),
    ...flags,
    ...port === undefined ? [] : ["-p", String(port)],
    ...user === undefined ? [] : ["-l", checkFormat("The SSH user", user, USER_FORMAT)],
    ...jump === undefined ? [] : ["-J", checkFormat("The jump host", jump, JUMP_FORMAT)],
    "--",
    checkFormat("The SSH host", host, HOST_FORMAT),
    REMOTE_COMMAND,
  ];
}
