// SPDX-License-Identifier: AGPL-3.0-or-later

// Tests the management API methods for validation, boot media and support bundles.

import { deepStrictEqual, match, ok, rejects, strictEqual } from "node:assert/strict";
import { Decrypter, generateIdentity, identityToRecipient } from "age-encryption";
import { putResource } from "../../lib/cosi/typed.ts";
import { imageLabelsOf } from "../../controllers/machines/inventory/image_labels.ts";
import { startImageFactory } from "../../lab/images/image_factory.ts";
import { BootAssetURLRequest_BootAssetKind as Kind } from "../../proto/gen/omni/management_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { type Connection, startSecured } from "../support/secured_server.ts";
import { unzip } from "../../server/services/support/testing.ts";

Deno.test("validation of patches and JSON data reports all errors", async () => {
  await using server = await startSecured();
  const { management } = await server.as("reader@example.org", "Reader");
  await management.validateConfig({ config: "machine:\r\n  sysctls: { a: b }\r\n" });
  await rejects(
    management.validateConfig({ config: "machine: { token: a }\ncluster: { secret: b }" }),
    /(?=.*machine.token)(?=.*cluster.secret)/s,
  );
  await rejects(management.validateConfig({ config: "machine: { sysctl: {} }" }), {
    code: "invalidArgument",
  });
  const check = async (schema: object, data: string) =>
    (await management.validateJSONSchema({ schema: JSON.stringify(schema), data })).errors.map((
      { dataPath, cause },
    ) => `${dataPath} ${cause}`);
  const schema = { required: ["disk"], properties: { cores: { type: "integer", minimum: 1 } } };
  deepStrictEqual(await check(schema, "\uFEFFcores: 2\r\ndisk: 1.5"), []);
  deepStrictEqual(
    await check({ $schema: "http://json-schema.org/draft-07/schema#", ...schema }, '{"cores":0}'),
    [" must have required property 'disk'", "/cores must be >= 1"],
  );
  await rejects(check({ type: "thing" }, "1"), /schema is invalid/);
  await rejects(check({ $ref: "other.json" }, "1"), /can't resolve/);
  await rejects(check({ pattern: "^(a+)+$" }, `${"a".repeat(40)}!`), /takes longer/);
  await management.validateConfig({ config: "machine: {}" });
});

Deno.test("a schematic has the token and every option, or is refused with all reasons", async () => {
  await using factory = await startImageFactory();
  await using server = await startSecured({
    imageFactory: { baseUrl: factory.url, pxeBaseUrl: factory.url },
  });
  const { management } = await server.as("operator@example.org", "Operator");
  const { id: joinToken } = await management.createJoinToken({ name: "rack" });
  const talosVersion = "1.12.11";
  const { schematicId, pxeUrl } = await management.createSchematic({
    joinToken,
    talosVersion,
    mediaId: "rockpi_4",
    extensions: ["b", "", "a", "b"],
    metaValues: { 12: "machineLabels:\n  rack: a\n" },
  });
  const text = await (await fetch(`${factory.url}/schematics/${schematicId}`)).text();
  match(text, new RegExp(`name: rockpi4\n.*jointoken=${joinToken}.*- a\n +- b\n$`, "s"));
  deepStrictEqual(imageLabelsOf(text), { rack: "a" });
  const asset = { schematicId, talosVersion, platform: "metal", architecture: "arm64" };
  strictEqual(
    (await management.getBootAssetURL({ ...asset, bootAssetKind: Kind.PXE })).url,
    pxeUrl,
  );
  strictEqual(
    (await management.getInstallationMediaURL({
      ...asset,
      bootAssetKind: Kind.DISK,
      format: "raw.xz",
      secureBoot: true,
    })).url,
    `${factory.url}/image/${schematicId}/v1.12.11/metal-arm64-secureboot.raw.xz`,
  );
  await rejects(
    management.getBootAssetURL({ ...asset, bootAssetKind: Kind.PXE, talosVersion: "9.9.9" }),
    /has no Talos 9.9.9/,
  );
  await rejects(
    management.getBootAssetURL({ ...asset, platform: "a/b" }),
    /boot_asset_kind.*platform/,
  );
  await rejects(
    management.createSchematic({
      mediaId: "tape",
      extraKernelArgs: ["quiet siderolink.api=x"],
      metaValues: { 16: "" },
      imageFactoryUrl: `${factory.url}/other`,
    }),
    /media_id.*siderolink.api.*META.*image_factory_url/,
  );
});

Deno.test("a support bundle has only what its caller may read, encrypted for the given key", async () => {
  await using server = await startSecured();
  await putResource(server.state, Cluster, { id: "one", spec: {} });
  await putResource(server.state, Cluster, { id: "another", spec: {} });
  const identity = await generateIdentity();
  const request = {
    cluster: "one",
    encrypt: true,
    encryptionRecipients: [await identityToRecipient(identity)],
  };
  const filesFor = async ({ management }: Connection, more = {}) => {
    const replies = await Array.fromAsync(management.getSupportBundle({ ...request, ...more }));
    deepStrictEqual(replies[0]?.encryptionRecipients, request.encryptionRecipients);
    const decrypter = new Decrypter();
    decrypter.addIdentity(identity);
    return await unzip(await decrypter.decrypt(replies.at(-1)?.bundleData ?? new Uint8Array()));
  };
  const admin = await server.as("admin@example.org", "Admin");
  const [all, some] = [
    await filesFor(admin),
    await filesFor(await server.as("operator@example.org", "Operator")),
  ];
  deepStrictEqual(Object.keys(all).filter((name) => !(name in some)).sort(), [
    "cluster/audit.jsonl",
    "server/config.yaml",
  ]);
  ok("cluster/resources/Clusters.omni.sidero.dev.jsonl" in some);
  ok(Object.values(all).every((file) => !new TextDecoder().decode(file).includes("another")));
  await rejects(filesFor(await server.as("reader@example.org", "Reader")), {
    code: "permissionDenied",
  });
  await rejects(filesFor(admin, { cluster: "two" }), { code: "notFound" });
  await rejects(filesFor(admin, { encryptionRecipients: [] }), /no default recipient/);
  await rejects(
    filesFor(admin, { encryptionRecipients: [identity] }),
    /recipient 1 is not an age public key/,
  );
});
