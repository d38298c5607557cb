// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Checks out the first and the latest release from git, creates a cluster with each, and upgrades to
 * this release. The first is also rolled back. Unlike the recorded states, this needs only the
 * repository.
 */

import { match, ok, rejects } from "node:assert/strict";
import { readdirSync } from "node:fs";
import { pathToFileURL } from "node:url";
import { endChild } from "../support/child_process.ts";
import { freeTcpPort } from "../support/ports.ts";
import { startServerProcess, within } from "../support/server_process.ts";
import { checkOpensWithoutLoss, checkServerStarts, USER_TYPES } from "../support/stored_state.ts";
import { releaseTest, run } from "./release.ts";

/** The build of 0.1.0 that wrote state format 1. */
const FIRST_RELEASE = "6ce3ff6";
/** 0.3.0, from which most servers are upgraded. */
const LATEST_RELEASE = "2f9d4277";
const MAIN = ["run", "-A", "--no-check", "main.ts"];

/** Runs the release's lab until its cluster is ready, and records the output of its CLI. */
async function record(source: string, folder: string, isLatest: boolean): Promise<void> {
  const api = `127.0.0.1:${freeTcpPort()}`;
  const ctl = (...args: string[]) =>
    run(source, Deno.execPath(), ...MAIN, "ctl", ...args, "--endpoint", `http://${api}`);
  const list = (type: string) => ctl("list", type, "-oyaml");
  const lab = new Deno.Command(Deno.execPath(), {
    args: [...MAIN, "lab", "--state", folder, "--api-bind", api],
    cwd: source,
    stdout: "null",
  }).spawn();
  try {
    const isReady = async () =>
      (await list("clusterstatuses").catch(() => "")).includes(" ready: true");
    await within(300_000, "the release's cluster is ready", isReady);
    if (isLatest) await ctl("backup", "create");
    await Deno.mkdir(`${folder}/expected`);
    for (const type of [...USER_TYPES, "clustermachines", ...isLatest ? ["riskpolicies"] : []]) {
      await Deno.writeTextFile(`${folder}/expected/${type}.yaml`, await list(type));
    }
  } finally {
    await endChild(lab, "SIGTERM");
  }
}

async function goForthAndBack(source: string, folder: string, stateKey: string): Promise<void> {
  const path = `${folder}/state.sqlite`;
  await using server = await startServerProcess({
    stateKey,
    store: () => `sqlite: {path: ${path}}`,
  });
  await server.end("SIGTERM");
  const lab = ["lab", "--once", "--no-cluster", "--state", folder, "--api-bind", "127.0.0.1:0"];
  await rejects(
    run(source, Deno.execPath(), ...MAIN, ...lab),
    /its format is \d+, this program's 1/,
  );
  const backup = readdirSync(folder).find((name) => name.includes(".format-1-revision-"));
  ok(backup !== undefined);
  await Deno.copyFile(`${folder}/${backup}/state.sqlite`, path);
  match(await run(source, Deno.execPath(), ...MAIN, ...lab), /machines/);
}

for (const release of [FIRST_RELEASE, LATEST_RELEASE]) {
  await releaseTest(release, async (source, t) => {
    const folder = `${source}/kept`;
    await record(source, folder, release === LATEST_RELEASE);
    const stateKey = (await Deno.readTextFile(`${folder}/state.key`)).trim();
    const key = Uint8Array.fromBase64(stateKey);
    const stored = { kind: "sqlite", folder: pathToFileURL(`${folder}/`), key } as const;
    await t.step("opens without loss", () => checkOpensWithoutLoss(stored));
    await t.step("is upgraded by a server", () => checkServerStarts(stored));
    if (release !== FIRST_RELEASE) return;
    await t.step("rolls back only by backup", () => goForthAndBack(source, folder, stateKey));
  });
}
