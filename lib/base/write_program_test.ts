// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";

/**
 * A worker that spawns processes in a loop. The many arguments lengthen the time between fork and
 * exec.
 */
const NEIGHBOUR = `
  const args = Array(30000).fill("x");
  postMessage("begun");
  while (true) new Deno.Command("true", { args }).outputSync();
`;

/**
 * Runs in a separate process, because the spawned children would also hold the files and sockets of
 * other tests.
 */
const WRITER = `
  import { writeProgram } from ${JSON.stringify(import.meta.resolve("./write_program.ts"))};
  const url = ${JSON.stringify(`data:text/javascript,${encodeURIComponent(NEIGHBOUR)}`)};
  await new Promise((resolve) => new Worker(url, { type: "module" }).onmessage = resolve);
  for (let code = 0; code < 100; code++) {
    writeProgram(Deno.args[0], "#!/bin/sh\\nexit " + code + "\\n", new Uint8Array(1 << 21));
    if (new Deno.Command(Deno.args[0]).outputSync().code !== code) throw new Error("a wrong program");
  }
  Deno.exit();
`;

Deno.test("a written program starts at once, while another thread starts children", async () => {
  const folder = Deno.makeTempDirSync();
  try {
    const { code, stderr } = await new Deno.Command(Deno.execPath(), {
      args: ["eval", WRITER, `${folder}/program`],
    }).output();
    strictEqual(code, 0, new TextDecoder().decode(stderr));
    deepStrictEqual([...Deno.readDirSync(folder)].map(({ name }) => name), ["program"]);
  } finally {
    Deno.removeSync(folder, { recursive: true });
  }
});
