// SPDX-License-Identifier: AGPL-3.0-or-later

import { equal, ok, rejects, throws } from "node:assert/strict";
import { Buffer } from "node:buffer";
import * as pgp from "openpgp";
import { Metadata } from "../../lib/rpc/grpc/metadata.ts";
import { readPgpKey, readPlainKey } from "./public_key.ts";
import { type Claim, claimOfCall, ENTRIES } from "./signed_call.ts";
import { generateKey } from "./new_key.ts";
import { generatePlainKey, openPlainSigner, openSigner } from "./signer.ts";
import { createVerifier } from "./verifier.ts";

const HOUR = 3_600_000;
const rules = () => ({ nowMs: Date.now(), maxLifetimeMs: HOUR });
const pair = await generateKey({ name: "test", email: "a@example.com", lifetimeMs: HOUR });
const { sign } = await openSigner("a@example.com", pair.privateKey);
const verify = createVerifier(await readPgpKey(pair.publicKey, rules()));

async function claimOf(path: string): Promise<Claim> {
  const metadata = await sign(path, Metadata.from({ nodes: ["a", "b"] }));
  return claimOfCall({ path, metadata }, Date.now());
}

Deno.test("createVerifier() rejects every truncated or modified signature", async () => {
  const { text, signature } = await claimOf("/a/b");
  equal(await verify(text, signature), true);
  const signedEnd = 8 + signature.readUInt16BE(6);
  for (let at = 0; at < signature.length; at++) {
    equal(await verify(text, signature.subarray(0, at)), false, `cut at ${at}`);
    // Lengths are not signed: only the hashed area and the two numbers at the end count.
    if (at < 2 || at >= signedEnd && at < signature.length - 30) continue;
    const changed = Buffer.from(signature.map((byte, index) => index === at ? byte ^ 0x10 : byte));
    equal(await verify(text, changed), false, `changed at ${at}`);
  }
});

Deno.test("a plain key signs under the ID that the server gives it", async () => {
  const [key, other] = [await generatePlainKey(), await generatePlainKey()];
  const times = { notBeforeMs: Date.now(), notAfterMs: Date.now() + HOUR };
  const stored = readPlainKey({ pem: key.publicPem, ...times }, rules());
  const verifies = async (signing: typeof key): Promise<boolean> => {
    const metadata = await (await openPlainSigner("a", signing)).sign("/a", new Metadata());
    const { keyId, text, signature } = claimOfCall({ path: "/a", metadata }, Date.now());
    return keyId === stored.id && await createVerifier(stored)(text, signature);
  };
  equal(await verifies(key), true);
  equal(await verifies({ ...other, id: key.id }), false);
  await rejects(verifies({ ...key, pkcs8: key.pkcs8.slice(9) }), /damaged; log in again/);
});

Deno.test("a client whose clock is past the key's expiry or before its creation still signs", async () => {
  for (const nowMs of [Date.now() + 2 * HOUR, Date.now() - HOUR]) {
    const signer = await openSigner("a@example.com", pair.privateKey, { nowMs: () => nowMs });
    const metadata = await signer.sign("/a", new Metadata());
    const { text, signature } = claimOfCall({ path: "/a", metadata }, nowMs);
    equal(await verify(text, signature), true);
  }
});

Deno.test("createVerifier() accepts other algorithms and signing subkeys, but no other key", async () => {
  const { text } = await claimOf("/a/b");
  const kinds = [{ curve: "nistP256" as const }, { type: "curve25519" as const }, {
    subkeys: [{ sign: true }],
  }, {}];
  for (const kind of kinds) {
    const { publicKey, privateKey } = await pgp.generateKey({
      ...kind,
      userIDs: [{ name: "a" }],
      keyExpirationTime: 3600,
      format: "object",
    });
    const message = await pgp.createMessage({ binary: text });
    const signature = Buffer.from(
      await pgp.sign({ message, signingKeys: privateKey, detached: true, format: "binary" }),
    );
    const own = createVerifier(await readPgpKey(publicKey.armor(), rules()));
    ok(await own(text, signature), JSON.stringify(kind));
    equal(await own(text.subarray(1), signature), false);
    equal(await verify(text, signature), false);
  }
});

Deno.test("readPgpKey() and readPlainKey() say what is wrong with a key", async () => {
  const at = (offsetMs: number) => ({ ...rules(), nowMs: Date.now() + offsetMs });
  await readPgpKey(pair.publicKey.replaceAll("\n", "\r\n"), at(-240_000));
  await rejects(readPgpKey(pair.publicKey, at(-HOUR)), /not valid yet/);
  await rejects(readPgpKey(pair.publicKey, at(HOUR)), /has expired/);
  await rejects(readPgpKey(pair.privateKey, rules()), /is a private key/);
  await rejects(
    readPgpKey(pair.privateKey.replaceAll("PRIVATE", "PUBLIC"), rules()),
    /is a private key/,
  );
  await rejects(readPgpKey("ssh-ed25519 AAAA", rules()), /not an ASCII-armored PGP key/);
  await rejects(readPgpKey("a".repeat(20_000), rules()), /the maximum is 16384/);
  const revoked = await pgp.revokeKey({
    key: await pgp.readPrivateKey({ armoredKey: pair.privateKey }),
  });
  await rejects(readPgpKey(revoked.publicKey, rules()), /revoked/);
  throws(() => readPlainKey({ pem: "x", notBeforeMs: 0, notAfterMs: 1 }, rules()), /P-256/);
});

Deno.test("claimOfCall() reports clock skew, and rejects the payload of another call", async () => {
  const metadata = await sign("/a", new Metadata());
  throws(() => claimOfCall({ path: "/a", metadata }, Date.now() + 420_000), /differs by 7 minutes/);
  for (
    const payload of ["", "null", "1", "[]", '{"method":"/a"}', '{"method":"/a","headers":"x"}']
  ) {
    const changed = Metadata.from({ ...Object.fromEntries(metadata), [ENTRIES.payload]: payload });
    throws(() => claimOfCall({ path: "/a", metadata: changed }, Date.now()), {
      code: "unauthenticated",
    });
  }
  const twice = new Metadata([...metadata.toFields(), ...metadata.toFields()]);
  throws(() => claimOfCall({ path: "/a", metadata: twice }, Date.now()), /one metadata entry/);
});
