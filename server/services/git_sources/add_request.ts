// SPDX-License-Identifier: AGPL-3.0-or-later

/** Converts the request that adds or replaces a git source to a spec and its secrets. @module */

import { randomBytes } from "node:crypto";
import { CodedError } from "../../../lib/base/errors.ts";
import { sh } from "../../../lib/base/shell.ts";
import { peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import type { AddGitSourceRequest } from "../../../proto/gen/batuta/git_source_pb.ts";
import { ConfigSecret } from "../../../resources/config/config_secret.ts";
import { credentialId, originOf } from "../../../resources/config/credentials.ts";
import { GitSource } from "../../../resources/git_sources/git_source.ts";
import { secretPrefixOf, splitCredentials } from "../../changes/inline_git_source.ts";

/** Also returns the webhook's secret if it is new. The rules of a GitSource check the rest. */
export function readAddRequest(state: StateView, request: AddGitSourceRequest) {
  const { name, credentials, webhook } = request;
  const previous = peekResource(state, GitSource, name)?.spec;
  const action = `Cannot add git source ${JSON.stringify(name.slice(0, 64))}`;
  const refusal = (rule: string) => new CodedError("invalidArgument", `${action}: ${rule}`);
  if (previous !== undefined && !request.replace) {
    const command = sh`batuta ctl source create ${name} --replace URL`;
    throw new CodedError("alreadyExists", `${action}: it exists; change it with "${command}"`);
  }
  if (!/^\P{Cc}{0,8192}$/u.test(credentials?.password ?? "")) {
    throw refusal("the password or token must be one line of at most 8 KiB");
  }
  // Only the secret that was generated for this webhook follows the source to another origin.
  const mayKeep = previous?.webhookSecret === `${secretPrefixOf(name)}webhook`;
  const kept = mayKeep
    ? peekResource(state, ConfigSecret, credentialId(previous.url, previous.webhookSecret))
    : undefined;
  const isSameOrigin = originOf(previous?.url ?? "") === originOf(request.settings?.url ?? "");
  const keptName = webhook && isSameOrigin && previous?.webhookSecret || "";
  const webhookSecret = webhook && !keptName
    ? kept?.spec.value ?? randomBytes(32).toString("hex")
    : "";
  const suspended = previous?.suspended ?? false;
  const { spec, secrets } = splitCredentials(name, { ...request, webhookSecret, suspended });
  spec.webhookSecret ||= keptName;
  if (previous?.pause) spec.pause = previous.pause;
  if (spec.hostKeys.length === 0 && previous?.url === spec.url) spec.hostKeys = previous.hostKeys;
  // The age key is no login, so it outlasts a new one. Credentials are stored by origin.
  if (isSameOrigin) spec.ageKeySecret ||= previous?.ageKeySecret ?? "";
  if (request.keepCredentials) {
    if (spec.username + spec.passwordSecret + spec.sshKeySecret) {
      throw refusal("keep the credentials or give new ones");
    }
    if (previous === undefined) throw refusal("a new source has no credentials to keep");
    const { url, ca, username, passwordSecret, sshKeySecret } = previous;
    if (url !== spec.url || ca.trim() !== spec.ca.trim()) {
      throw refusal("the credentials can be kept only with the same URL and CA; enter them again");
    }
    Object.assign(spec, { username, passwordSecret, sshKeySecret });
  }
  return { spec, secrets, webhookSecret: kept ? "" : webhookSecret };
}
