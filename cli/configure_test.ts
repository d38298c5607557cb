// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, rejects, strictEqual } from "node:assert/strict";
import { configure } from "./configure.ts";

const TEXT = `# Machines join here.
machineApiAdvertisedUrl: grpc://batuta.example.org:8090
wireguard: {advertisedEndpoint: "batuta.example.org:50180"}
state: {key: {env: KEY}}
talosVersions: [{version: "1.12.11", kubernetes: ["1.34.1"]}]
risks:
`;

const KEYS = ["q", "p"].map((letter) => `age1${letter.repeat(58)}`);

Deno.test("configure() keeps comments and the mode, and writes only a valid result", async () => {
  const { parseConfig } = await import("../server/config/parse_config.ts");
  const home = await Deno.makeTempDir();
  const config = `${home}/batuta.yaml`;
  try {
    const text = `\uFEFF${TEXT.replaceAll("\n", "\r\n")}`;
    await Deno.writeTextFile(config, text);
    await Deno.chmod(config, 0o640);
    for (
      const word of [
        "risks.canaryReboot=true",
        "serverBackup.interval=soon",
        "state.key.env.x=1",
        "risks",
      ]
    ) {
      await rejects(configure(["risks.deletionProtection=true", word], { config }), {
        exitCode: 2,
      });
    }
    deepStrictEqual(await Deno.readFile(config), new TextEncoder().encode(text));
    await configure([
      "risks.canaryReboots=true",
      "serverBackup.interval=1h",
      "etcdBackup.keep.last=3",
      `serverBackup.recoveryKeys=[${KEYS[0]}, "${KEYS[1]}",]`,
    ], { config });
    const written = await Deno.readTextFile(config);
    match(written, /^# Machines join here/);
    const { risks, serverBackup, etcdBackup } = parseConfig(written);
    deepStrictEqual([risks.canaryReboots, serverBackup.interval, etcdBackup.keep.last], [
      true,
      3_600_000,
      3,
    ]);
    deepStrictEqual(serverBackup.recoveryKeys, KEYS);
    strictEqual(((await Deno.stat(config)).mode ?? 0) & 0o777, 0o640);
  } finally {
    await Deno.remove(home, { recursive: true });
  }
});
