// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The lab of Soul Stack from an installed executable: it starts `keeper init` and `run`, `soul
 * init` and `run`, and their workers.
 *
 * @module
 */

import { deepStrictEqual, match } from "node:assert/strict";
import { endChild } from "../support/child_process.ts";
import { request } from "../keeper/operator.ts";
import { runProgram } from "../support/run_program.ts";

/** Runs the lab. `bin` has the command symlinks. `folder` must be empty before and afterward. */
export async function visitKeeperLab(bin: string, folder: string): Promise<void> {
  const lab = new Deno.Command(`${bin}/keeper`, {
    args: ["lab"],
    env: { TMPDIR: folder },
    stdin: "null",
    stdout: "piped",
  }).spawn();
  try {
    let text = "";
    for await (const part of lab.stdout.pipeThrough(new TextDecoderStream())) {
      if ((text += part).includes("/docs\n")) break;
    }
    match(text, /status error_locked.*drifted.*is killed.*success, 6 changed.*Both Keepers run/s);
    const config = /SOULCTL_CONFIG='?([^'\n]*)/.exec(text)?.[1] ?? "";
    match(
      await runProgram(`${bin}/soulctl`, ["--config", config, "incarnation", "get", "demo"]),
      /text: Again/,
    );
    await runProgram(`${bin}/keeper`, [
      "check",
      "--config",
      config.replace("credentials.yaml", "keeper-1.yml"),
    ]);
    const [url, token = ""] = Deno.readTextFileSync(config).match(/(?<=: ")[^"]+/g) ?? [];
    match((await request(`${url}/openapi.yaml`, token)).text, /^openapi: 3/);
    const address = /(?<=Web interface: )\S+/.exec(text)?.[0] ?? "";
    const page = (await request(address, "")).text;
    match(page, /<title>Keeper/);
    const script = new URL(/\/ui\/files\/[^"]+\.js/.exec(page)?.[0] ?? "", address).href;
    match((await request(script, "")).text, /Sign in to the Keeper/);
    match((await request(`${address}help/soul-stack/web-interface`, "")).text, /<h1 /);
    const tools = await request(`${url}/mcp`, token, {
      method: "POST",
      headers: {
        accept: "application/json, text/event-stream",
        "content-type": "application/json",
      },
      body: '{"jsonrpc":"2.0","id":1,"method":"tools/list"}',
    });
    match(tools.text, /keeper\.incarnation\.run/);
  } finally {
    await endChild(lab, "SIGINT");
  }
  deepStrictEqual([...Deno.readDirSync(folder)], []);
}
