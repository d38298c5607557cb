// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import { TestBrowser } from "../../access/sign_in/testing.ts";
import { findResource } from "../../lib/cosi/typed.ts";
import { ANNOTATION_SOURCE_URL } from "../../resources/labels.ts";
import { SysVersion } from "../../resources/system/server.ts";
import { startSecured } from "../support/secured_server.ts";

Deno.test("the server offers the URL of its source code to every user", async () => {
  const sourceUrl = "https://git.example.org/batuta";
  const api = { bindAddress: "127.0.0.1:0", tls: { enabled: false }, sourceUrl };
  await using server = await startSecured({ api });
  using browser = new TestBrowser(server);
  strictEqual((await browser.fetch("/source")).headers.get("location"), sourceUrl);
  strictEqual((await browser.view()).sourceUrl, sourceUrl);
  const version = await findResource((await server.as("ci", "None")).state, SysVersion, "current");
  strictEqual(version?.metadata.annotations[ANNOTATION_SOURCE_URL], sourceUrl);
});
