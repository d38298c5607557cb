// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { Secret } from "../../lib/base/redact.ts";
import { openState, type StateCore } from "../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { putResource } from "../../lib/cosi/typed.ts";
import { DefaultJoinToken, JoinToken } from "../../resources/link/join_token.ts";
import { ProviderJoinConfig } from "../../resources/link/join_config.ts";
import {
  encodeJoinToken,
  INFRA_PROVIDER_KEY,
  MACHINE_REQUEST_KEY,
  signerFingerprint,
} from "../../talos/config/join_token.ts";
import { validateJoinToken } from "./tokens.ts";

const NOW_MS = 1_800_000_000_000;
const SIGNED = { [INFRA_PROVIDER_KEY]: "proxmox", [MACHINE_REQUEST_KEY]: "req-1" };

async function withTokens(work: (judge: (token: string) => string) => void): Promise<void> {
  const state = await openState({ store: openMemoryStore() });
  try {
    await seed(state);
    work((token) => {
      const verdict = validateJoinToken(state, new Secret(token), NOW_MS);
      if (verdict.kind === "invalid") return verdict.reason;
      return verdict.kind === "plain" ? "plain" : `${verdict.providerId}/${verdict.requestId}`;
    });
  } finally {
    await state.close();
  }
}

async function seed(state: StateCore): Promise<void> {
  const at = (ms: number) => ({ seconds: BigInt(ms) / 1000n, nanos: 0 });
  await putResource(state, JoinToken, { id: "first", spec: {} });
  await putResource(state, JoinToken, { id: "second", spec: {} });
  await putResource(state, JoinToken, { id: "revoked", spec: { revoked: true } });
  await putResource(state, JoinToken, {
    id: "expired",
    spec: { expirationTime: at(NOW_MS - 1000) },
  });
  await putResource(state, JoinToken, {
    id: "expiring",
    spec: { expirationTime: at(NOW_MS + 1000) },
  });
  await putResource(state, DefaultJoinToken, { id: "default", spec: { tokenId: "first" } });
  await putResource(state, ProviderJoinConfig, {
    id: "proxmox",
    spec: { joinToken: "provider-secret" },
  });
}

Deno.test("validateJoinToken() accepts every plain token that is neither revoked nor expired", async () => {
  await withTokens((judge) => {
    strictEqual(judge("first"), "plain");
    strictEqual(judge("second"), "plain");
    strictEqual(judge("expiring"), "plain");
    strictEqual(judge("revoked"), "the join token is revoked");
    strictEqual(judge("expired"), "the join token has expired");
    strictEqual(judge("third"), "the join token is not known");
    match(judge(""), /^the join token is missing/);
    strictEqual(judge("v2:%%%"), "the join token is malformed");
  });
});

Deno.test("validateJoinToken() accepts a token that a declared provider signed", async () => {
  await withTokens((judge) => {
    const sign = (version: "1" | "2", secret: string, extraData = SIGNED) =>
      judge(encodeJoinToken({ secret, version, extraData }));
    strictEqual(sign("2", "provider-secret"), "proxmox/req-1");
    strictEqual(sign("1", "first"), "proxmox/req-1");
    const wrong = "the signature of the join token is wrong";
    strictEqual(sign("2", "first"), wrong);
    strictEqual(sign("1", "provider-secret"), wrong);
    strictEqual(sign("1", "second"), wrong);
    strictEqual(
      sign("2", "provider-secret", { ...SIGNED, [INFRA_PROVIDER_KEY]: "unknown" }),
      "the join token names an infrastructure provider that is not declared",
    );
  });
});

/** Made by the package `jointoken` of Omni's client 1.15.2. */
const OF_CLIENT = {
  second:
    "v3:eyJleHRyYV9kYXRhIjpudWxsLCJsYWJlbHMiOnsicmFjayI6ImFcdTAwMjZiIiwi0LfQvtC90LAiOiIifSwidG9rZW5fZnAiOiJFZllpc3FZd0JGMHVwSXVIIiwic2lnbmF0dXJlIjoiQjg4Y2M3Y1RIZlZwZmZqZXdtMEpYTlV2WFZlTzlzdzU4eW15Y2hQRkQ5MD0ifQ==",
  provider:
    "v3:eyJleHRyYV9kYXRhIjp7Im9tbmkuc2lkZXJvLmRldi9pbmZyYS1wcm92aWRlci1pZCI6InByb3htb3gifSwibGFiZWxzIjp7InJhY2siOiJhIn0sInNpZ25hdHVyZSI6InR6TlNlNkt1cjBYNVhyVDR0UjJHN3paYXVUWUdYYUtjUnVzSS8vODR2Z3M9In0=",
};

Deno.test("a token with labels is encoded and validated as Omni's client does it", async () => {
  const labels = { rack: "a&b", "зона": "" };
  strictEqual(encodeJoinToken({ secret: "second", version: "3", labels }), OF_CLIENT.second);
  deepStrictEqual(["first", "a", "b", "c"].map(signerFingerprint), [
    "OCaYUQVmNT4GLcO4",
    "7ik7vW4dAmrcOxHF",
    "dCAnV7q7ztsSsQNi",
    "GfdtEN0ykLTKngkO",
  ]);
  await withTokens((judge) => {
    const signedBy = (secret: string, labels = {}) =>
      judge(encodeJoinToken({ secret, version: "3", labels }));
    strictEqual(judge(OF_CLIENT.second), "plain");
    strictEqual(judge(OF_CLIENT.provider), "proxmox/");
    strictEqual(signedBy("revoked"), "the join token is revoked");
    strictEqual(signedBy("expired"), "the join token has expired");
    strictEqual(signedBy("unknown"), "the join token is not known");
    match(signedBy("first", { "omni.sidero.dev/cluster": "a" }), /may not set/);
    match(signedBy("first", { a: "b".repeat(1000) }), /malformed/);
    const edited = atob(OF_CLIENT.second.slice(3)).replace("rack", "role");
    strictEqual(judge(`v3:${btoa(edited)}`), "the join token is not known");
  });
});
