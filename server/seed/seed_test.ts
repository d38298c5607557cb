// SPDX-License-Identifier: AGPL-3.0-or-later

import { create, toBinary } from "@bufbuild/protobuf";
import { deepStrictEqual, notStrictEqual, strictEqual } from "node:assert/strict";
import { openState, type StateCore } from "../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import type { ResourceType, SpecOf } from "../../lib/cosi/resource.ts";
import { findResource, listResources, putResource } from "../../lib/cosi/typed.ts";
import { secureRandom } from "../../link/addresses.ts";
import {
  Config as ServerIdentity,
  ConnectionParam,
  ProviderJoinConfig,
  providerOriginOf,
} from "../../resources/link/join_config.ts";
import { DefaultJoinToken, JoinToken } from "../../resources/link/join_token.ts";
import { InfraProvider } from "../../resources/provider/infra_provider.ts";
import { MachineRequest } from "../../resources/provider/machine_request.ts";
import { RISK_POLICY_ID, RiskPolicy } from "../../resources/risk/risk.ts";
import { FeaturesConfig, SysVersion } from "../../resources/system/server.ts";
import { OfferedTalosVersion } from "../../resources/talos/talos_version.ts";
import { parseConfig } from "../config/parse_config.ts";
import { seedState, type ServerMaterial } from "./seed.ts";

const BASE = `
machineApiAdvertisedUrl: grpc://batuta.example.org:8090
wireguard: { advertisedEndpoint: "batuta.example.org:50180" }
state: { kind: memory }
`;

function seed(state: StateCore, more = ""): Promise<ServerMaterial> {
  return seedState(state, parseConfig(BASE + more), { version: "1.2.3", random: secureRandom });
}

async function withState(body: (state: StateCore) => Promise<void>): Promise<void> {
  const state = await openState({ store: openMemoryStore() });
  try {
    await body(state);
  } finally {
    await state.close();
  }
}

async function specOf<T extends ResourceType>(
  state: StateCore,
  type: T,
  id: string,
): Promise<SpecOf<T> | undefined> {
  return (await findResource(state, type, id))?.spec;
}

/** The join token that new machines present by default. */
async function tokenOf(state: StateCore): Promise<string> {
  const { tokenId = "" } = await specOf(state, DefaultJoinToken, "default") ?? {};
  notStrictEqual(tokenId, "");
  return tokenId;
}

Deno.test("seedState() keeps keys, tokens and versions of resources over a second start", () =>
  withState(async (state) => {
    const first = await seed(state, "infraProviders: [{ id: proxmox }]");
    const token = await tokenOf(state);
    const secret = await specOf(state, ProviderJoinConfig, "proxmox");
    const identity = await findResource(state, ServerIdentity, "siderolink-config");
    const second = await seed(state, "infraProviders: [{ id: proxmox }]");
    strictEqual(second.privateKey.reveal(), first.privateKey.reveal());
    strictEqual(second.publicKey, first.publicKey);
    strictEqual(await tokenOf(state), token);
    deepStrictEqual(await specOf(state, ProviderJoinConfig, "proxmox"), secret);
    const again = await findResource(state, ServerIdentity, "siderolink-config");
    strictEqual(again?.metadata.version, identity?.metadata.version);
  }));

Deno.test("seedState() stores the configured risk policy, and ignores retired keys", () =>
  withState(async (state) => {
    await seed(state, "defaults: none\nrisks: { confirmDisruptions: false, keepReplicas: false }");
    const policy = await specOf(state, RiskPolicy, RISK_POLICY_ID);
    deepStrictEqual([policy?.keepReplicas, policy?.canaryDrains], [false, true]);
  }));

Deno.test("seedState() makes a configured token the default and keeps earlier ones valid", () =>
  withState(async (state) => {
    await seed(state);
    const made = await tokenOf(state);
    await seed(state, "siderolink: { initialJoinToken: secret-a }");
    strictEqual(await tokenOf(state), "secret-a");
    await seed(state);
    strictEqual(await tokenOf(state), "secret-a");
    const tokens = (await state.list(JoinToken)).map(({ metadata }) => metadata.id);
    deepStrictEqual(tokens.toSorted(), [made, "secret-a"].toSorted());
  }));

Deno.test("seedState() does not bring back a configured token that users have replaced", () =>
  withState(async (state) => {
    await seed(state, "siderolink: { initialJoinToken: leaked }");
    await putResource(state, JoinToken, { id: "chosen", spec: { name: "chosen" } });
    await putResource(state, DefaultJoinToken, { id: "default", spec: { tokenId: "chosen" } });
    await state.destroy({ ...JoinToken, id: "leaked" });
    await seed(state, "siderolink: { initialJoinToken: leaked }");
    strictEqual(await tokenOf(state), "chosen");
    strictEqual(await specOf(state, JoinToken, "leaked"), undefined);
    strictEqual((await specOf(state, ConnectionParam, "siderolink-config"))?.joinToken, "chosen");
  }));

Deno.test("seedState() writes the connection parameters over changes made by hand", () =>
  withState(async (state) => {
    await seed(state, "siderolink: { initialJoinToken: a b& }");
    strictEqual(await tokenOf(state), "a b&");
    await putResource(state, ConnectionParam, { id: "siderolink-config", spec: { args: "x" } });
    await putResource(state, FeaturesConfig, { id: "features-config", spec: {} });
    await seed(state);
    const params = await specOf(state, ConnectionParam, "siderolink-config");
    strictEqual(
      params?.args,
      "siderolink.api=grpc://batuta.example.org:8090?jointoken=a+b%26 " +
        "talos.events.sink=[fdae:41e4:649b:9303::1]:8091 " +
        "talos.logging.kernel=tcp://[fdae:41e4:649b:9303::1]:8092",
    );
    deepStrictEqual([params.eventsPort, params.logsPort], [8091, 8092]);
    const features = await specOf(state, FeaturesConfig, "features-config");
    strictEqual(features?.imageFactoryPxeBaseUrl, "https://pxe.factory.altlinux.space");
    strictEqual(features.auditLogEnabled, true);
    const version = await specOf(state, SysVersion, "current");
    strictEqual(version?.backendVersion, "v1.15.0+batuta.1.2.3");
    strictEqual(version.backendApiVersion, 3);
  }));

Deno.test("seedState() offers exactly the configured versions", () =>
  withState(async (state) => {
    await seed(
      state,
      `talosVersions: [{ version: "11.0", talos: "1.12.10", kubernetes: ["1.34.1"] }, ` +
        `{ version: v1.12.9, kubernetes: ["1.34.1"], deprecated: true }]`,
    );
    const image = await findResource(state, OfferedTalosVersion, "11.0");
    deepStrictEqual(image?.metadata.annotations, {
      "batuta.altlinux.org/talos-version": "1.12.10",
    });
    strictEqual((await specOf(state, OfferedTalosVersion, "1.12.9"))?.deprecated, true);
    await seed(state, `talosVersions: [{ version: "11.0", kubernetes: ["1.34.1"] }]`);
    const left = await state.list(OfferedTalosVersion);
    deepStrictEqual(left.map(({ metadata }) => metadata.id), ["11.0"]);
    deepStrictEqual(left[0]?.metadata.annotations, { "batuta.altlinux.org/talos-version": "11.0" });
  }));

Deno.test("seedState() retires a provider with requests, and keeps one registered by API", () =>
  withState(async (state) => {
    await seed(state, "infraProviders: [{ id: proxmox }]");
    await putResource(state, MachineRequest, {
      id: "one",
      spec: {},
      labels: { "omni.sidero.dev/infra-provider-id": "proxmox" },
    });
    await putResource(state, InfraProvider, { id: "own", spec: {} });
    const secret = await specOf(state, ProviderJoinConfig, "proxmox");
    const origins = () => listResources(state, ProviderJoinConfig).map(providerOriginOf);
    await seed(state);
    deepStrictEqual(origins(), ["api", "retired"]);
    await seed(state, "infraProviders: [{ id: proxmox }]");
    deepStrictEqual(origins(), ["api", "configuration"]);
    deepStrictEqual(await specOf(state, ProviderJoinConfig, "proxmox"), secret);
  }));

Deno.test("seedState() removes a provider's resources, and recreates it with a new secret", () =>
  withState(async (state) => {
    await seed(state, "infraProviders: [{ id: proxmox }]");
    const secret = (await specOf(state, ProviderJoinConfig, "proxmox"))?.joinToken;
    const namespace = "infra-provider:proxmox";
    const type = "Machines.proxmox.infraprovider.sidero.dev";
    await state.create({
      metadata: {
        namespace,
        type,
        id: "vm",
        version: 0,
        owner: "proxmox.ProvisionController",
        phase: "running",
        created: undefined,
        updated: undefined,
        finalizers: ["proxmox.ProvisionController"],
        labels: {},
        annotations: {},
      },
      protoSpec: toBinary(InfraProvider.schema, create(InfraProvider.schema)),
      yamlSpec: "",
    }, { owner: "proxmox.ProvisionController" });
    await seed(state);
    strictEqual(await findResource(state, InfraProvider, "proxmox"), undefined);
    strictEqual(await findResource(state, ProviderJoinConfig, "proxmox"), undefined);
    deepStrictEqual(await state.list({ namespace, type }), []);
    await seed(state, "infraProviders: [{ id: proxmox }]");
    notStrictEqual((await specOf(state, ProviderJoinConfig, "proxmox"))?.joinToken, secret);
  }));
