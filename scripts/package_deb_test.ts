// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { join } from "node:path";
import { SERVER_ENVIRONMENT } from "../lib/base/environment.ts";
import { listFiles, ROOT } from "./tree.ts";

Deno.test("every systemd unit keeps restarting after failures, except for an invalid configuration", () => {
  const units = listFiles().filter((file) => /^scripts\/.*\.service$/.test(file));
  assert.ok(units.includes("scripts/deb/batuta.service"));
  for (const file of [...units, "docs/examples/batuta.service"]) {
    const sections = Deno.readTextFileSync(join(ROOT, file)).split(/^(?=\[\w+\]$)/m);
    // systemd ignores a setting in the wrong section.
    const settingsOf = (name: string) =>
      sections.find((text) => text.startsWith(name))?.match(/^(?:Restart|StartLimit)\w*=.*/gm) ??
        [];
    assert.deepEqual(settingsOf("[Unit]"), ["StartLimitIntervalSec=0"], file);
    assert.match(
      settingsOf("[Service]").join(" "),
      /^Restart=on-failure RestartSec=[1-9] RestartPreventExitStatus=2$/,
      file,
    );
  }
});

Deno.test("the server's units have its runtime settings, so that its code cache stays valid", () => {
  for (
    const file of [
      "scripts/deb/batuta.service",
      "scripts/deb/postinst",
      "docs/examples/batuta.service",
    ]
  ) {
    const text = Deno.readTextFileSync(join(ROOT, file));
    for (const [name, value] of Object.entries(SERVER_ENVIRONMENT)) {
      assert.match(text, new RegExp(`(?:Environment=| )${name}=${value}\\s`), file);
    }
  }
});
