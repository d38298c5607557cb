// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/** Follows the manual as a user would: its shell blocks run against one `batuta lab`. @module */

import { ok } from "node:assert/strict";
import { join } from "node:path";
import { DEFAULT_SEED } from "../../lab/fleet/fleet.ts";
import { hardwareOf, stableHostname } from "../../lab/hardware.ts";
import { freeTcpPort } from "../support/ports.ts";
import { type Page, readPages } from "../support/manual_pages.ts";
import { openShell } from "../support/manual_shell.ts";
import { followPage, type HostNames, usesLab } from "./follow_page.ts";

/**
 * These pages run first, because the other pages use the clusters that they create. Those that name
 * their machines come before those that pick free machines. The check needs the cluster that a later
 * page adopts.
 */
const FIRST = [
  "docs/start/check.md",
  "docs/start/first-cluster.md",
  "docs/clusters/scale.md",
  "docs/clusters/create.md",
];

/** This page needs a lab of its own, which quick_start_test.ts starts. */
const QUICK_START = "docs/start/quick-start.md";

/** The blocks from this command on run last, because they delete one of those clusters. */
const LAST = "cluster delete edge";

/** One machine for the cluster `lab`, four for `prod`, five for `edge`, and a spare one. */
const MACHINES = 11;

/** The example host names, and the machines of the tutorial's cluster that they stand for. */
const HOST_NAMES = {
  "cp-1": hardwareOf(DEFAULT_SEED, 4).uuid,
  "cp-2": hardwareOf(DEFAULT_SEED, 6).uuid,
  "cp-3": hardwareOf(DEFAULT_SEED, 7).uuid,
  "worker-1": hardwareOf(DEFAULT_SEED, 5).uuid,
};

function withUuids(script: string): string {
  return Object.entries(HOST_NAMES)
    .reduce(
      (text, [name, uuid]) => text.replace(new RegExp(`(?<=[ ,])${name}`, "g"), uuid),
      script,
    );
}

function withExampleNames(output: string): string {
  return Object.entries(HOST_NAMES)
    .reduce((text, [name, uuid]) => text.replaceAll(stableHostname(uuid), name), output);
}

function rank({ file, blocks }: Page): number {
  if (blocks[0]?.text.includes(LAST)) return FIRST.length + 1;
  return FIRST.includes(file) ? FIRST.indexOf(file) : FIRST.length;
}

function splitAtDeletion(page: Page): Page[] {
  const index = page.blocks.findIndex(({ text }) => text.includes(LAST));
  if (index < 0) return [page];
  return [page.blocks.slice(0, index), page.blocks.slice(index)]
    .map((blocks) => ({ ...page, blocks }));
}

Deno.test("the manual's commands and resources work in the lab", async (test) => {
  await using cleanup = new AsyncDisposableStack();
  const address = `127.0.0.1:${freeTcpPort()}`;
  const shell = await openShell(`http://${address}`, cleanup);
  const options = `--machines ${MACHINES} --api-bind ${address} --no-download --no-kubernetes`;
  const lab = shell.start(`batuta lab --talos 1.14.0 --standalone ${options}`);
  const [, talosconfig = ""] = await lab.expect(/adopt --talosconfig (\S+) /);
  await Deno.copyFile(talosconfig, join(shell.home, "talosconfig"));
  await lab.expect(/cluster "lab" is running/);

  const names: HostNames = {
    toLab: withUuids,
    toManual: (output) => withExampleNames(output).replaceAll(shell.home, "/opt"),
  };
  const pages = readPages().filter((page) => usesLab(page) && page.file !== QUICK_START)
    .flatMap(splitAtDeletion).toSorted((a, b) => rank(a) - rank(b));
  ok(FIRST.every((file, index) => pages[index]?.file === file));
  for (const page of pages) {
    await test.step(page.file, () => followPage(shell, page, names));
  }
});
