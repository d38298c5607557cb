// SPDX-License-Identifier: AGPL-3.0-or-later

/** A small fleet in which every reading command has something to print, and the measuring of a command. @module */

import { putResource } from "../../../lib/cosi/typed.ts";
import { rawService, type Service } from "../../../lib/rpc/grpc/service.ts";
import { ClusterConfigVersion } from "../../../resources/cluster/cluster_identity.ts";
import { ANNOTATION_IMAGE_SOURCES } from "../../../resources/labels.ts";
import { InfraProvider } from "../../../resources/provider/infra_provider.ts";
import { JoinToken } from "../../../resources/link/join_token.ts";
import { GitSource } from "../../../resources/git_sources/git_source.ts";
import { StagedUpgrade } from "../../../resources/staged_upgrades/staged_upgrade.ts";
import { ManagementService } from "../../../proto/gen/omni/management_pb.ts";
import { TokenService } from "../../../proto/gen/batuta/token_pb.ts";
import { KubernetesTokenService } from "../../../proto/gen/batuta/kubernetes_pb.ts";
import { AddressService } from "../../../proto/gen/batuta/address_pb.ts";
import { FeaturesConfig } from "../../../resources/system/server.ts";
import { type Fixture, startFixture } from "../world/fixture.ts";
import { CLUSTER } from "../world/world.ts";
import { type CtlResult, type CtlTarget, runCtl } from "./ctl.ts";
import { Traffic } from "./traffic.ts";

/** By the word that stands for it in a command, the path of a file. */
type Files = Readonly<Record<string, string>>;

/** Starts a paused cluster with a patch. `FILE` is its template. */
export async function prepareFleet(
  cleanup: AsyncDisposableStack,
): Promise<{ fixture: Fixture; files: Files }> {
  const fixture = cleanup.use(await startFixture({ controlPlanes: 1, workers: 1, spares: 1 }));
  const { site, world } = fixture;
  await fixture.ctl(
    "patch create disk --machine worker-1 --file FILE --wait",
    "machine: {env: {TZ: UTC}}",
  );
  await fixture.ctl(`rollout pause ${CLUSTER} --reason holidays`);
  const path = cleanup.adopt(Deno.makeTempFileSync({ suffix: ".yaml" }), Deno.removeSync);
  Deno.writeTextFileSync(path, await fixture.ctl(`template export ${CLUSTER}`));
  await site.step();
  await site.stopServer();
  const sources = {
    factory: "https://factory.example",
    installerImage: "",
    kubernetesRegistry: "",
    discoveryEndpoint: "",
  };
  const annotations = { [ANNOTATION_IMAGE_SOURCES]: JSON.stringify(sources) };
  for (const type of [FeaturesConfig, ClusterConfigVersion]) {
    for (const { metadata: { id, owner }, spec } of site.list(type)) {
      await putResource(world.state, type, { id, spec, annotations }, owner);
    }
  }
  await putResource(world.state, InfraProvider, { id: "metal", spec: {} });
  await putResource(world.state, JoinToken, { id: "token", spec: { name: "token" } });
  await putResource(world.state, GitSource, {
    id: "fleet",
    spec: { url: "https://git.example/fleet.git" },
  });
  await putResource(world.state, StagedUpgrade, { id: "fleet", spec: {} });
  return { fixture, files: { FILE: path } };
}

/** The simulated server lacks accounts, logs and Kubernetes. Their replies are empty here. */
function withEmptyReplies(services: readonly Service[]): Service[] {
  const empty = [ManagementService, TokenService, KubernetesTokenService, AddressService]
    .map(({ typeName, methods }) =>
      rawService(
        typeName,
        Object.fromEntries(methods.map(({ name, methodKind }) => [
          name,
          methodKind === "unary"
            ? { unary: () => new Uint8Array() }
            : { serverSink: () => Promise.resolve() },
        ])),
      )
    );
  return [...services, ...empty];
}

/** Runs the words after `batuta ctl`, and counts their traffic. */
export async function measure(
  server: CtlTarget,
  line: string,
  files: Files,
): Promise<CtlResult & { traffic: Traffic }> {
  const traffic = new Traffic();
  const target = { ...server, services: withEmptyReplies(server.services), meter: traffic.meter };
  const args = line.split(" ").map((word) => files[word] ?? word);
  return { ...await runCtl(target, args, 60_000), traffic };
}
