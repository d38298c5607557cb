// SPDX-License-Identifier: AGPL-3.0-or-later

// Tests the KMS with the Go client that Talos uses, and disk recovery with a real LUKS2 header.

import { deepStrictEqual, ok, strictEqual, throws } from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { passphraseOf } from "../../cli/ctl/disk/passphrase.ts";
import { putResource } from "../../lib/cosi/typed.ts";
import { formatRecoveryKey } from "../../resources/encryption/sealed_key.ts";
import { MachineRevocation } from "../../resources/link/admission.ts";
import { findClusterKey } from "../../server/machine_services/kms/keys.ts";
import { KEY_ID, MACHINE, startTestKms } from "../../server/machine_services/kms/testing.ts";
import { BATUTA } from "../support/program.ts";
import { askClient, clientTest } from "../support/ask_client.ts";
import { hasProgram } from "../support/lab_server.ts";

interface Reply {
  readonly code: string;
  readonly data: string | null;
}

/** Talos uses the base64 text of a random key as the passphrase. */
const PASSPHRASE = new Uint8Array(32).fill(255).toBase64();

clientTest("the public KMS client seals and unseals, unless the machine is revoked", async () => {
  await using kms = await startTestKms();
  const call = (data: string | null, unseal: boolean) =>
    askClient<Reply>({ kms: { address: kms.address, nodeUUID: MACHINE, data, unseal } });
  const sealed = await call(PASSPHRASE, false);
  strictEqual(sealed.code, "OK");
  deepStrictEqual(await call(sealed.data, true), { code: "OK", data: PASSPHRASE });
  await putResource(kms.state, MachineRevocation, { id: MACHINE, spec: {} });
  deepStrictEqual(await call(sealed.data, true), { code: "PermissionDenied", data: null });
});

function run(input: string, program: string, ...args: string[]): string {
  const { status, stdout, stderr } = spawnSync(program, args, { input, encoding: "utf8" });
  strictEqual(status, 0, stderr);
  return stdout;
}

const missing = hasProgram("cryptsetup", "--version") ? "" : " (skipped: no cryptsetup)";

Deno.test({
  name: `a recovery key opens a LUKS2 partition without the server${missing}`,
  ignore: missing !== "",
  async fn() {
    await using cleanup = new AsyncDisposableStack();
    const home = await Deno.makeTempDir();
    cleanup.defer(() => Deno.remove(home, { recursive: true }));
    const [disk, keyFile] = [`${home}/partition`, `${home}/recovery.key`];
    const kms = await startTestKms();
    const data = Uint8Array.fromBase64(PASSPHRASE);
    const sealed = await kms.client.seal({ nodeUuid: MACHINE, data });
    const key = findClusterKey(kms.state, KEY_ID);
    await kms[Symbol.asyncDispose]();
    ok(key);
    await Deno.writeTextFile(keyFile, formatRecoveryKey(key));
    await Deno.writeFile(disk, new Uint8Array());
    await Deno.truncate(disk, 32 << 20);
    const cryptsetup = (input: string, args: string) =>
      run(input, "cryptsetup", "--disable-locks", ...args.split(" "), disk);
    const cheap = "--pbkdf pbkdf2 --pbkdf-force-iterations 1000";
    cryptsetup(PASSPHRASE, `luksFormat -q --type luks2 ${cheap} --key-file -`);
    const UserData = { sealedData: sealed.data.toBase64() };
    const token = JSON.stringify({ type: "sideroKMS", keyslots: [], UserData });
    cryptsetup(token, "token import --token-id 0 --json-file -");

    const exported = cryptsetup("", "token export --token-id 0");
    const passphrase = run(
      exported,
      ...BATUTA,
      "ctl",
      "disk",
      "passphrase",
      "--recovery-key-file",
      keyFile,
    );
    cryptsetup(passphrase, "open --test-passphrase --key-file -");
    strictEqual(passphraseOf(cryptsetup("", "luksDump --dump-json-metadata"), [key]), PASSPHRASE);
    throws(() => passphraseOf(exported, []), new RegExp(`recovery key with the ID ${KEY_ID}`));
    throws(() => passphraseOf("{}", [key]), /not a KMS token/);
  },
});
