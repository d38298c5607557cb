// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

import { ok } from "node:assert/strict";
import { assertShown } from "../support/manual_output.ts";
import { readExample, readPage } from "../support/manual_pages.ts";
import { openShell } from "../support/manual_shell.ts";
import { freeTcpPort } from "../support/ports.ts";
import { followPage } from "./follow_page.ts";

const PAGE = "docs/start/quick-start.md";

Deno.test("the quick start stops, explains and undoes a bad patch, with the output that it shows", async () => {
  await using cleanup = new AsyncDisposableStack();
  const address = `127.0.0.1:${freeTcpPort()}`;
  const shell = await openShell(`http://${address}`, cleanup);
  const command = readExample(PAGE, "batuta lab").trim().split("\n").at(-1);
  const lab = shell.start(`${command} --api-bind ${address} --no-download --no-kubernetes`);
  const { input: screen, 1: link = "" } = await lab.expect(/(http\S+quick-start)\n/);
  assertShown(PAGE, "Ctrl-C", screen);
  await followPage(shell, readPage(PAGE));
  ok((await (await fetch(link)).text()).includes("<title>Quick start"), link);
});
