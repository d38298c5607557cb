// SPDX-License-Identifier: AGPL-3.0-or-later

/** The state of a git source as the web interface shows it. @module */

import { create } from "@bufbuild/protobuf";
import {
  type GitSourceInfo,
  GitSourceSettingsSchema,
  GitSourceStatusSpecSchema,
} from "../../../proto/gen/batuta/git_source_pb.ts";
import { findReason } from "../../../resources/reasons/catalogue.ts";
import { GitSourceReason } from "../../../resources/reasons/git_sources.ts";
import type { MachineState } from "../../core/fleet/row.ts";
import { adviceOf } from "../../../resources/reasons/declared_remedies.ts";

const { GitAccessDenied, GitAccountMissing, GitHostKeyChanged, GitSecretMissing } = GitSourceReason;

/** By reason code, the problems that the source's form corrects, and the button that opens it. */
const EDITS: Readonly<Record<string, { readonly label: string; readonly advice: string }>> = {
  [GitAccessDenied.code]: {
    label: "Edit the credentials",
    advice: "Correct the URL, the ref or the credentials.",
  },
  [GitSecretMissing.code]: {
    label: "Edit the credentials",
    advice: "Enter the credentials again.",
  },
  [GitHostKeyChanged.code]: {
    label: "Edit the host keys",
    advice: "Verify the new key with the git server's operator, and then enter it.",
  },
  [GitAccountMissing.code]: {
    label: "Edit the account",
    advice: "Choose another service account.",
  },
};

/** A source with its optional parts filled in, and its state as a badge. */
export function sourceOf(info: GitSourceInfo) {
  const { settings = create(GitSourceSettingsSchema), status = create(GitSourceStatusSpecSchema) } =
    info;
  const reason = findReason(status.code);
  const [tone, word]: [MachineState, string] = info.suspended
    ? ["offline", "suspended"]
    : status.code === ""
    ? ["running", "synced"]
    : status.confirmation !== ""
    ? ["attention", "needs confirmation"]
    : reason?.severity === "progress"
    ? ["changing", status.code === "GitUpgradeInProgress" ? "upgrading" : "syncing"]
    : ["attention", "not synced"];
  const edit = EDITS[status.code];
  return {
    ...info,
    settings,
    status,
    tone,
    word,
    edit,
    nextStep: edit?.advice ?? adviceOf(status.code),
  };
}

/** The result of {@linkcode sourceOf}. */
export type Source = ReturnType<typeof sourceOf>;

/** Abbreviates a commit ID as `ctl source list` does. */
export function shortCommit(commit: string): string {
  return commit.slice(0, 12);
}

/** An error of a commit, with its file and line. */
export function describeFileError(
  { file, line, message }: Source["status"]["errors"][number],
): string {
  return [[file, line || ""].filter(Boolean).join(":"), message].filter(Boolean).join(": ");
}
