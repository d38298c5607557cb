// SPDX-License-Identifier: AGPL-3.0-or-later

/** The state of a git source as the web interface shows it. @module */

import { create } from "@bufbuild/protobuf";
import {
  type GitSourceInfo,
  GitSourceSettingsSchema,
  GitSourceStatusSpecSchema,
} from "../../../proto/gen/batuta/git_source_pb.ts";
import { findReason } from "../../../resources/reasons/catalogue.ts";
import type { Tone } from "../../core/parts/badge.tsx";
import { adviceOf } from "../../../resources/reasons/declared_remedies.ts";

/** A source with its optional parts filled in, and its state as a badge. */
export function sourceOf(info: GitSourceInfo) {
  const { settings = create(GitSourceSettingsSchema), status = create(GitSourceStatusSpecSchema) } =
    info;
  const reason = findReason(status.code);
  const [tone, word]: [Tone, string] = info.suspended
    ? ["offline", "suspended"]
    : status.code === ""
    ? ["running", "synced"]
    : status.confirmation !== ""
    ? ["attention", "needs confirmation"]
    : reason?.severity === "progress"
    ? ["changing", status.code === "GitUpgradeInProgress" ? "upgrading" : "syncing"]
    : ["attention", "not synced"];
  return { ...info, settings, status, tone, word, nextStep: adviceOf(status.code) };
}

/** The result of {@linkcode sourceOf}. */
export type Source = ReturnType<typeof sourceOf>;

/** Abbreviates a commit ID as `ctl source list` does. */
export function shortCommit(commit: string): string {
  return commit.slice(0, 12);
}
