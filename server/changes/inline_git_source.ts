// SPDX-License-Identifier: AGPL-3.0-or-later

/** Converts a git source with inline credentials, as its API and release 0.2.0 have it. @module */

import { createHash } from "node:crypto";
import { create } from "@bufbuild/protobuf";
import {
  type GitSourceConfig,
  GitSourceConfigSchema,
  GitSourceSettingsSchema,
  type GitSourceSpec,
} from "../../proto/gen/batuta/git_source_pb.ts";
import { normalPath } from "../../resources/git_sources/git_source.ts";

/** The start of the names of the secrets that the server creates for a source. */
export function secretPrefixOf(source: string): string {
  return `git.${
    source.length <= 50 ? source : createHash("sha256").update(source).digest("hex").slice(0, 50)
  }.`;
}

/** Returns the spec of the GitSource, and the values of its secrets by name. */
export function splitCredentials(
  source: string,
  { settings, credentials, webhookSecret, suspended }: Omit<GitSourceSpec, "$typeName" | "userId">,
): { spec: GitSourceConfig; secrets: Map<string, string> } {
  const { $typeName: _, intervalSeconds, ...same } = create(GitSourceSettingsSchema, settings);
  const secrets = new Map<string, string>();
  const nameOf = (suffix: string, value = ""): string => {
    if (value) secrets.set(secretPrefixOf(source) + suffix, value);
    return value && secretPrefixOf(source) + suffix;
  };
  const spec = create(GitSourceConfigSchema, {
    ...same,
    url: same.url.trim(),
    path: normalPath(same.path),
    interval: intervalSeconds ? `${intervalSeconds}s` : "",
    suspended,
    username: credentials?.username ?? "",
    passwordSecret: nameOf("password", credentials?.password),
    sshKeySecret: nameOf("ssh-key", credentials?.sshPrivateKey),
    ageKeySecret: nameOf("age-key", credentials?.ageKey),
    webhookSecret: nameOf("webhook", webhookSecret),
  });
  return { spec, secrets };
}
