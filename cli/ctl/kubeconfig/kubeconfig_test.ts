// SPDX-License-Identifier: AGPL-3.0-or-later

import { rejects } from "node:assert/strict";
import { runKubeconfig } from "./kubeconfig.ts";

Deno.test("a service account's kubeconfig is refused without its groups", async () => {
  const options = { serviceAccount: "ci", endpoint: "http://127.0.0.1:1" };
  await rejects(runKubeconfig("prod", "-", options), /--service-account needs --groups/);
});
