// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { parse } from "yaml";
import { recordingTest } from "../../lib/base/testing_recordings.ts";
import { startServerProcess } from "../support/server_process.ts";

/** The test server has addresses of its own. */
const ADDRESS_KEYS = ["machineApiAdvertisedUrl", "api", "siderolink", "wireguard", "imageFactory"];

async function checkServes(file: URL): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const home = await Deno.makeTempDir();
  cleanup.defer(() => Deno.remove(home, { recursive: true }));
  const settings = parse((await Deno.readTextFile(file)).replaceAll(": ./", `: ${home}/`));
  for (const key of ADDRESS_KEYS) delete settings[key];
  await using server = await startServerProcess({ settings });
  strictEqual(await server.end("SIGTERM"), 0);
  match(server.logLines.join("\n"), /"permissions limited"/);
  deepStrictEqual(
    server.logLines.filter((line) => /"level":"error"|Requires \w+ access/.test(line)),
    [],
  );
}

for (const folder of ["data/states", "data/released"]) {
  recordingTest(
    `the configurations in ${folder} work with limited permissions`,
    folder,
    async (releases, t) => {
      for (const release of releases.list("")) {
        for (const file of ["sqlite", "kv"].map((kind) => `${release}/${kind}/batuta.yaml`)) {
          if (releases.has(file)) await t.step(file, () => checkServes(releases.url(file)));
        }
      }
    },
  );
}
