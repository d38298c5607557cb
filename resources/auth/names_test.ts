// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepEqual } from "node:assert/strict";
import { identityOf, kindOf, nameOf } from "./names.ts";

Deno.test("a service account and a provider of one name have different identities", () => {
  for (
    const [name, identity, isProvider] of [
      ["deploy", "deploy@serviceaccount.omni.sidero.dev", false],
      ["rack-1", "rack-1@serviceaccount.omni.sidero.dev", false],
      ["infra-provider:rack-1", "rack-1@infra-provider.serviceaccount.omni.sidero.dev", true],
    ] as const
  ) {
    deepEqual([identityOf(name), nameOf(identity), kindOf(identity) === "provider"], [
      identity,
      name,
      isProvider,
    ]);
  }
});
