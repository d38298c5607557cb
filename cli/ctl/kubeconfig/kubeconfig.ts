// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl kubeconfig`. @module */

import { resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { durationFromMs } from "@bufbuild/protobuf/wkt";
import { stringify } from "yaml";
import { sh } from "../../../lib/base/shell.ts";
import { parseDuration } from "../../../lib/lang/duration.ts";
import { writeOutput } from "../../output_write.ts";
import { isPacked } from "../../packed.ts";
import { permissionsOf } from "../../permissions.ts";
import { withFileLock } from "../../replace_file.ts";
import { usageError } from "../../usage.ts";
import type { ConnectOptions } from "../connect.ts";
import { serverOf } from "../endpoint.ts";
import { chooseKubeconfig, mergeKubeconfig, readKubeconfig } from "./file.ts";
import { fetchKubeconfig } from "./kubetoken.ts";
import { cacheToken } from "./token_cache.ts";

interface KubeconfigOptions extends ConnectOptions {
  readonly serviceAccount?: string;
  readonly groups?: string;
  readonly ttl?: string;
  readonly breakGlass?: true;
  readonly force?: true;
}

/** Fetches a kubeconfig. A user's kubeconfig has no secret: `kubectl` runs this program for tokens. */
export async function runKubeconfig(
  cluster: string,
  file: string | undefined,
  options: KubeconfigOptions,
): Promise<void> {
  const request = requestOf(options);
  const path = file ?? chooseKubeconfig(Deno.env.get("KUBECONFIG"));
  // Read the file first, so that no credentials are issued if it cannot be updated.
  if (path !== "-") readKubeconfig(path);
  const config = await fetchKubeconfig(cluster, options, request);
  if ("grantType" in request) {
    const [entry] = config.users;
    await cacheToken({ ...options, user: entry.name }, entry.user.token ?? "");
    entry.user = { exec: execOf(cluster, entry.name, options) };
  }
  if (path === "-") {
    return writeOutput(stringify(config, { version: "1.1", lineWidth: 0 }));
  }
  withFileLock(path, () => mergeKubeconfig(readKubeconfig(path), config, options.force));
  console.log(`context "${config["current-context"]}" is selected in ${path}`);
}

function requestOf({ serviceAccount, groups, ttl, breakGlass }: KubeconfigOptions) {
  if (serviceAccount === undefined) {
    if ((groups ?? ttl) !== undefined) {
      throw usageError("--groups and --ttl need --service-account");
    }
    return breakGlass ? { breakGlass } : { grantType: "token" };
  }
  const seconds = parseDuration(ttl ?? "8760h");
  if (seconds === undefined) {
    throw usageError(`--ttl must be a duration in h, m or s, such as 720h: got "${ttl}"`);
  }
  if (groups === undefined) {
    throw usageError(
      "--service-account needs --groups: name groups that have a RoleBinding, or system:masters for full access",
    );
  }
  return {
    serviceAccount: true,
    serviceAccountUser: serviceAccount,
    serviceAccountGroups: groups.split(",").map((name) => name.trim()).filter(
      (name) => name !== "",
    ),
    serviceAccountTtl: durationFromMs(Math.round(seconds * 1_000)),
  };
}

/**
 * Names the server by its URL, which no change of contexts affects. The command is the executable or
 * the runtime itself, never a script of npm: on Windows that is a batch file, which needs a shell.
 */
function execOf(cluster: string, user: string, options: ConnectOptions): unknown {
  const endpoint = serverOf(options);
  const ca = options.ca ?? (Deno.env.get("BATUTA_CA") || undefined);
  const words = ["ctl", "kubetoken", "get", cluster, `--user=${user}`, `--endpoint=${endpoint}`];
  return {
    apiVersion: "client.authentication.k8s.io/v1",
    command: Deno.execPath(),
    args: [
      ...runtimeArguments(words),
      ...words,
      ...(ca === undefined ? [] : [`--ca=${resolve(ca)}`]),
    ],
    env: [{ name: "DENO_NO_UPDATE_CHECK", value: "1" }],
    interactiveMode: "Never",
    installHint:
      `The batuta executable was not found; run "${sh`batuta ctl kubeconfig ${cluster}`}" again`,
  };
}

/** The Deno arguments that start this program when it runs from source. */
function runtimeArguments(words: readonly string[]): string[] {
  if (isPacked()) return [];
  return [
    "run",
    "--quiet",
    "--no-prompt",
    `--config=${fileURLToPath(new URL("deno.json", Deno.mainModule))}`,
    ...permissionsOf(words).map((name) => `--allow-${name}`),
    fileURLToPath(Deno.mainModule),
  ];
}
