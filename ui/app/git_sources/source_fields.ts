// SPDX-License-Identifier: AGPL-3.0-or-later

/** Converts the fields of a git source's form to its request and its `ctl` command. @module */

import { create } from "@bufbuild/protobuf";
import { GitUpgradeSettingsSchema } from "../../../proto/gen/batuta/git_source_pb.ts";
import { patternsOf } from "../../../resources/git_sources/git_source.ts";
import { ctl } from "../../core/text/safe.ts";
import { formatDurationField, parseDurationField } from "../cluster/duration_field.ts";
import type { Source } from "./source_state.ts";
import { describeConflicts, mergeEdits } from "../../core/preview/merge.ts";

/** The form for a source, or for a new one. A server without accounts refuses any account. */
export function fieldsOf(source: Source | undefined, hasAccounts: boolean) {
  const { url = "", ref = "", path = "", account = "", ca = "" } = source?.settings ?? {};
  const { intervalSeconds = 60, hostKeys = [], allowDestructive = false } = source?.settings ?? {};
  const { include = [], exclude = [], upgrades } = source?.settings ?? {};
  return {
    ...{
      include: include.join(", "),
      exclude: exclude.join(", "),
      strategy: upgrades?.strategy ?? "",
    },
    ...{ name: source?.name ?? "", url, ref, path, ca, allowDestructive },
    ...{ username: "", password: "", sshPrivateKey: "", ageKey: "", hostKeys: hostKeys.join("\n") },
    account: hasAccounts ? account : "",
    interval: formatDurationField(intervalSeconds),
    webhook: Boolean(source?.webhookUrl),
    keepCredentials: true,
  };
}

/** The state of the form. */
export type Fields = ReturnType<typeof fieldsOf>;

/** Whether the URL is an SSH URL. */
export function isSsh({ url }: Fields): boolean {
  return /^(?:ssh:|[^/:]+@)/i.test(url.trim());
}

/** Refuses a URL with credentials, which a preview would show. */
export function urlErrorOf({ url }: Fields): string | false {
  return /^(?:https?:\/\/|ssh:\/\/[^/@]*:)[^/]*@/i.test(url.trim()) &&
    "Remove the credentials from the URL, and enter them below";
}

type Destination = Pick<Fields, "url" | "ca">;

/** The server keeps credentials only for the same URL and CA. */
export function canKeepCredentials({ url, ca }: Fields, stored: Destination | undefined): boolean {
  return stored?.url.trim() === url.trim() && stored.ca.trim() === ca.trim();
}

/** Leaves out the credentials that the form hides. */
export function requestOf(
  fields: Fields,
  source: Source | undefined,
  stored: Destination | undefined = source?.settings,
) {
  const { name, url, ref, path, account, allowDestructive, webhook } = fields;
  const intervalSeconds = Math.min(
    Math.ceil(parseDurationField(fields.interval).ms / 1000),
    2 ** 31,
  );
  const [hostKeys, ca] = isSsh(fields) ? [fields.hostKeys.trim(), ""] : ["", fields.ca.trim()];
  const keepCredentials = fields.keepCredentials && source !== undefined &&
    canKeepCredentials(fields, stored);
  const login = keepCredentials
    ? {}
    : isSsh(fields)
    ? { sshPrivateKey: fields.sshPrivateKey.trim() }
    : { username: fields.username.trim(), password: fields.password.trim() };
  const credentials = {
    ...login,
    ...fields.ageKey.trim() !== "" && { ageKey: fields.ageKey.trim() },
  };
  const settings = { url, ref, path, account, intervalSeconds, allowDestructive, ca };
  return {
    ...{ name: name.trim(), credentials, webhook, keepCredentials, replace: source !== undefined },
    settings: {
      ...settings,
      hostKeys: hostKeys === "" ? [] : [hostKeys],
      include: patternsOf([fields.include]),
      exclude: patternsOf([fields.exclude]),
      // The form keeps the planners, the canary and the waves, which only `ctl` sets.
      planners: source?.settings.planners ?? [],
      upgrades: {
        ...create(GitUpgradeSettingsSchema, source?.settings.upgrades),
        strategy: fields.strategy,
      },
    },
  };
}

/** The request that adds or replaces a source. */
export type SourceRequest = ReturnType<typeof requestOf>;

/** The request that makes the user's edits to the present settings of a source. */
export function mergedRequestOf(
  opened: Fields,
  edited: Fields,
  source: Source,
  hasAccounts: boolean,
) {
  const merged = mergeEdits(opened, edited, fieldsOf(source, hasAccounts));
  const request = requestOf(merged.value, source);
  // Credentials go only to the server that the user has typed them for.
  const isMisdirected = Object.values(request.credentials).some(Boolean) &&
    !canKeepCredentials(merged.value, edited);
  const conflicts = new Set([...merged.conflicts, ...isMisdirected ? ["url"] : []]);
  return { request, problems: describeConflicts({ conflicts: [...conflicts] }) };
}

/** The equivalent command, with file names in place of credentials. */
export function commandOf({ name, settings, credentials, ...flags }: SourceRequest): string {
  const { strategy, ...upgrades } = settings.upgrades;
  const options = {
    ref: settings.ref.trim(),
    path: settings.path.trim(),
    include: settings.include.join(","),
    exclude: settings.exclude.join(","),
    upgrades: strategy,
    ...strategy !== "immediate" && {
      canary: upgrades.canary,
      waves: upgrades.waves.map((wave) => wave.replace(/,(?![^()]*\))/g, "&")).join(","),
      soak: upgrades.soak,
      concurrency: String(upgrades.concurrency || ""),
      "max-failures": String(upgrades.maxFailures || ""),
      "all-manifests": upgrades.allManifests,
    },
    account: settings.account.trim(),
    planner: settings.planners.join(","),
    interval: formatDurationField(settings.intervalSeconds || 60),
    username: credentials.username,
    "password-file": credentials.password && "token.txt",
    "git-ca": settings.ca && "ca.pem",
    "ssh-key": credentials.sshPrivateKey && "deploy-key",
    "age-key": credentials.ageKey && "keys.txt",
    "host-key": settings.hostKeys[0],
    "allow-destructive": settings.allowDestructive,
    webhook: flags.webhook,
    replace: flags.replace,
    "keep-credentials": flags.keepCredentials,
  };
  const words = Object.entries(options).flatMap(([option, value]) =>
    value === true ? [`--${option}`] : value ? [`--${option}`, value] : []
  );
  return ctl("source", "create", name, settings.url.trim(), ...words);
}
