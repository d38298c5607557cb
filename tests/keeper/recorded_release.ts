// SPDX-License-Identifier: AGPL-3.0-or-later

/** Restores the recorded database, hosts and sources of a Keeper of an earlier release. @module */

import { findProgram, runProgram } from "../../lab/services/daemon.ts";
import type { Recording } from "../../lib/base/testing_recordings.ts";
import type { RunningFleet } from "../../soulstack/keeper/start_fleet.ts";
import { parseSoulConfig } from "../../soulstack/soul/daemon/config.ts";
import { onboard } from "../../soulstack/soul/daemon/onboard.ts";
import { readFolder, soulDocument, startAgent, untilOnline } from "./agents.ts";
import type { Stack } from "./harness.ts";
import { upgradeDatabase, useEmptyDatabase } from "./old_database.ts";
import type { Ask } from "./operator.ts";

/** Restores the dump and its secrets, and returns the address of the database. */
export async function restoreRelease(stack: Stack, recording: Recording): Promise<string> {
  const [dsn, file] = [await useEmptyDatabase(stack), `${stack.folder}/dump.sql`];
  // Older versions of psql do not know the command "\restrict".
  Deno.writeTextFileSync(file, recording.read("keeper.sql").replace(/^\\(?:un)?restrict .*/gm, ""));
  await runProgram(findProgram("psql") ?? "psql", [
    "-Xq",
    "-v",
    "ON_ERROR_STOP=1",
    "-f",
    file,
    dsn,
  ]);
  const secrets = JSON.parse(recording.read("vault.json"));
  for (const path of Object.keys(secrets)) stack.services.vault.secrets.set(path, secrets[path]);
  return dsn;
}

export async function openRelease(stack: Stack, recording: Recording) {
  return await upgradeDatabase(stack, await restoreRelease(stack, recording), 50);
}

/** Starts an agent for a recorded host, with a new certificate. */
export async function reconnect(stack: Stack, admin: Ask, fleet: RunningFleet, sid: string) {
  const config = JSON.parse(soulDocument(stack, sid, [fleet.ports]));
  config.paths.modules = `${stack.folder}/${sid}/var/lib/soul-stack/plugins`;
  const document = JSON.stringify(config);
  await onboard(
    parseSoulConfig(document),
    sid,
    (await admin("soul.issue-token", { sid })).bootstrap_token,
  );
  startAgent(stack, document);
  await untilOnline(fleet, sid);
}

/** Returns the recorded sources with their tasks moved out of /srv, and without the plug-in. */
export async function sourcesOf(
  { folder }: Stack,
  recording: Recording,
  name: string,
  ref: string,
) {
  const copy = `${folder}/${name}-sources`;
  await runProgram("git", ["clone", "-qb", ref, recording.url(`${name}.bundle`).pathname, copy]);
  return Object.fromEntries(
    Object.entries(readFolder(copy)).filter(([path]) => path.endsWith(".yml")).map((
      [path, text],
    ) => [
      path,
      text.replace(/^plugins:[^]*/m, "").replace("lab.stamp.present", "core.noop.run")
        .replace("register.stamp.length", "5").replaceAll("/srv", folder),
    ]),
  );
}
