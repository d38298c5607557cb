// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, rejects, strictEqual } from "node:assert/strict";
import { generateKeyPairSync } from "node:crypto";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { enrol } from "../../access/accounts/testing.ts";
import { generateKey } from "../../access/signature/new_key.ts";
import { openSigner } from "../../access/signature/signer.ts";
import { peekResource } from "../../lib/cosi/typed.ts";
import { AuthService } from "../../proto/gen/omni/auth_pb.ts";
import { PublicKey } from "../../resources/auth/accounts.ts";
import { createClient } from "../../lib/rpc/client.ts";
import { ANN } from "../support/sign_in_server.ts";
import { startSignInPages } from "./sign_in_site.ts";

async function newKey(email = ANN, hours = 4) {
  const key = await generateKey({ name: "tool\u202e", email, lifetimeMs: hours * 3_600_000 });
  const publicKey = { pgpData: new TextEncoder().encode(key.publicKey) };
  return { publicKey, identity: { email }, signer: await openSigner(email, key.privateKey) };
}

Deno.test("a key is valid only after its owner has confirmed it, and until it is revoked", async () => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startSignInPages(cleanup);
  const [ann, bob] = [await site.signedIn(ANN), await site.signedIn("bob@example.org")];
  const key = await newKey();
  const auth = createClient(AuthService, site.connect(key.signer));
  const { loginUrl, publicKeyId } = await auth.registerPublicKey(key);
  const id = { publicKeyId };
  const waiting = auth.awaitPublicKeyConfirmation(id);
  await rejects(auth.registerPublicKey(key), { code: "alreadyExists" });
  await rejects(auth.confirmPublicKey(id), { code: "permissionDenied" });
  strictEqual((await site.visitor().view(loginUrl)).question, undefined);
  await rejects(site.visitor().answer(loginUrl), /401/);
  await rejects(bob.answer(loginUrl), /is for "ann@example.org", and you are "bob@example.org"/);
  deepStrictEqual((await ann.view(loginUrl)).question?.facts.slice(0, 3), [
    ["Program name (unverified)", "tool\ufffd"],
    ["Key", publicKeyId],
    ["Permissions", "same as yours"],
  ]);
  strictEqual(peekResource(site.state, PublicKey, publicKeyId), undefined);
  await ann.answer(loginUrl);
  await waiting;
  await rejects(ann.answer(loginUrl), /was already answered/);
  const other = createClient(AuthService, site.connect(await enrol(site.state, "ci", "Operator")));
  await rejects(other.revokePublicKey(id), { code: "notFound" });
  await auth.revokePublicKey(id);
  await rejects(auth.revokePublicKey(id), { code: "unauthenticated" });
});

Deno.test("a login can be declined, expires, and reveals no account", async () => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startSignInPages(cleanup);
  const ann = await site.signedIn(ANN);
  const auth = createClient(AuthService, site.connect());
  const { loginUrl, publicKeyId } = await auth.registerPublicKey(await newKey());
  await ann.answer(loginUrl, "decline");
  await rejects(auth.awaitPublicKeyConfirmation({ publicKeyId }), /declined/);
  await rejects(auth.registerPublicKey(await newKey(ANN, 9)), /the maximum is 8h/);
  const unknown = await auth.registerPublicKey(await newKey("nobody@example.org"));
  site.pass(10);
  match((await ann.view(unknown.loginUrl)).problem ?? "", /over 10 minutes old/);
  for (let n = 0; n < 30; n++) {
    await rejects(auth.registerPublicKey({}), /not an ASCII-armored PGP key/);
  }
  await rejects(auth.registerPublicKey({}), { code: "resourceExhausted" });
});

Deno.test("a plain key of a browser is confirmed with the role that it asked for", async () => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startSignInPages(cleanup);
  const { publicKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
  const keyPem = String(publicKey.export({ type: "spki", format: "pem" }));
  const { loginUrl, publicKeyId } = await createClient(AuthService, site.connect())
    .registerPublicKey({
      publicKey: { plainKey: { keyPem, notAfter: timestampFromMs(Date.now() + 3_600_000) } },
      identity: { email: ANN },
      role: "None",
      skipUserRole: true,
    });
  await (await site.signedIn(ANN)).answer(loginUrl);
  strictEqual(peekResource(site.state, PublicKey, publicKeyId)?.spec.role, "None");
});
