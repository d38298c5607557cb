// SPDX-License-Identifier: AGPL-3.0-or-later

/** Serves the external ports: the join port for machines and the API port for clients. @module */

import type { AuditLog } from "../../access/audit/log.ts";
import { systemClock } from "../../lib/base/clock.ts";
import type { Runtime } from "../../lib/cosi/engine/runtime.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { listResources } from "../../lib/cosi/typed.ts";
import { formatHostPort } from "../../lib/lang/host_port.ts";
import { secureRandom } from "../../link/addresses.ts";
import { provisionService } from "../../link/provision/provision.ts";
import { wireguardOverGrpcService } from "../../link/grpc/wireguard_over_grpc.ts";
import { CATALOGUE } from "../../resources/catalogue.ts";
import { LABEL_VIRTUAL_ENDPOINT } from "../../resources/labels.ts";
import { Link } from "../../resources/link/link.ts";
import type { HttpRoutes } from "../../lib/rpc/http1/routes.ts";
import { createRpcServer } from "../../lib/rpc/server.ts";
import { servedJoinUrls } from "../services/address/machine_uses.ts";
import { createAddressService } from "../services/address/service.ts";
import { createBundleService } from "../services/bundles/service.ts";
import { describeExposure } from "../api/exposure.ts";
import { createHttpRoutes } from "../api/http.ts";
import { logHandlers } from "../api/machine_logs.ts";
import { createManagementServices, schematicHandlers } from "../api/management.ts";
import { createDryRunService } from "../api/dry_run.ts";
import { createChangeSetService } from "../changes/service.ts";
import { createExportService } from "../services/export/service.ts";
import { createJoinPort } from "../join/join.ts";
import { knownTokens } from "../join/known_tokens.ts";
import { withJoinAddresses } from "../join/link_record.ts";
import { createJoinRefusals } from "../join/refusals.ts";
import { createRecoveryKeyService } from "../machine_services/kms/recovery.ts";
import { createGitSourceService } from "../services/git_sources/service.ts";
import { webhookRoutes } from "../services/git_sources/webhook.ts";
import { accountHandlers } from "../services/management/accounts.ts";
import { auditLogHandlers } from "../services/management/audit_log.ts";
import { joinTokenHandlers } from "../services/management/join_tokens.ts";
import { mediaHandlers } from "../services/management/media.ts";
import { supportBundleHandlers } from "../services/management/support_bundle.ts";
import { validationHandlers } from "../services/management/validation.ts";
import { createSecretService } from "../services/secrets/service.ts";
import type { ServerMaterial } from "../seed/seed.ts";
import type { ApiPort } from "./api_port.ts";
import type { WritePath } from "./change_sets.ts";
import { type Context, inBackground, startReconcilers } from "./context.ts";
import type { Gateway } from "./gateway.ts";
import { createRunner } from "../services/operations/run.ts";
import { kubernetesUpkeep } from "./kubernetes_upkeep.ts";
import type { MachineChannel } from "./machine_channel.ts";
import { admissionMetrics } from "./metrics.ts";
import { openTalosAccess } from "./talos_access.ts";
import { type SignInApis, startSignIn } from "./sign_in.ts";
import { uiRoutes } from "./ui.ts";
import { viewServices } from "./view.ts";
import { startWorkloadProxy } from "./workload_proxy.ts";
import { garbageCollector } from "../join/garbage_collection.ts";
import { createNotificationService } from "../services/notifications/service.ts";
import { createStagedUpgradeService } from "../services/staged_upgrades/service.ts";
import { createWorkloadService } from "../services/workloads/service.ts";
import { scanOf } from "./notifications.ts";
import { createMoveService } from "../services/move/service.ts";
import { deferring } from "../../lib/cosi/state/write_outage.ts";
import { listenForMachines } from "./join_listeners.ts";
import { providerSchematic } from "../join/provider_schematic.ts";

/** Opens the provision port and returns its number. */
export function openProvision(
  context: Context,
  state: StateCore,
  material: ServerMaterial,
  { monitor, quarantine, answers, tunnel }: MachineChannel,
  audit: AuditLog | undefined,
): Promise<number> {
  const { config, log, observer, registry } = context;
  const refusals = createJoinRefusals(state, context.clock);
  startReconcilers(
    context,
    state,
    garbageCollector({
      state,
      monitor,
      refusals,
      clock: context.clock,
      log,
      forgetAfterMs: config.siderolink.forgetInstalledAfter,
    }),
  );
  const port = createJoinPort({
    state,
    monitor,
    quarantine,
    answers,
    load: context.load,
    rules: { reclaimAfterMs: config.nodeTokens.reclaimAfter, strict: config.nodeTokens.strict },
    serverPublicKey: material.publicKey,
    serverEndpoints: config.wireguardEndpoints.map(formatHostPort),
    metrics: admissionMetrics(registry),
    refusals,
    audit: (address, action) =>
      audit?.write({
        ...action,
        timeMs: context.clock.nowMs(),
        principal: undefined,
        address,
        userAgent: "",
      }),
    clock: systemClock,
    random: secureRandom,
    log,
  });
  startReconcilers(context, state, port.claimants);
  inBackground(context, port.run(context.signal));
  const server = createRpcServer({
    services: [
      provisionService(
        config.formerMachineApiUrls.length > 0 ? withJoinAddresses(deferring(state), port) : port,
      ),
      wireguardOverGrpcService({
        packets: tunnel.packets,
        isAllowed: (endpoint) =>
          quarantine.hasEndpoint(endpoint) ||
          listResources(state, Link, { [LABEL_VIRTUAL_ENDPOINT]: endpoint }).length > 0,
      }),
    ],
    log,
    observer,
  });
  return listenForMachines(context, state, server, refusals);
}

/** Serves the API on its port. */
export async function serveApi(
  context: Context,
  apiPort: ApiPort,
  state: StateCore,
  { logs, tunnel, sessions, answers, talos: machines }: MachineChannel,
  { planes, proxy: kubernetes, audit }: Gateway,
  runtime: Pick<Runtime, "isIdle" | "progressOf" | "resynced" | "waits">,
  { service, history, book, events, factory, changeSets, gitSources, policy, yamlSpecOf }:
    WritePath,
): Promise<Pick<SignInApis, "adminLink">> {
  const { config, log, decompressor } = context;
  const [{ authorizer }, { requests, changes }] = [apiPort, gitSources];
  const checks = { authorizer, types: CATALOGUE, state, decompressor };
  const reading = { policy, yamlSpecOf };
  for (const reason of describeExposure(config, CATALOGUE)) log.warn("api is public", { reason });
  const talosParts = { net: tunnel.net, policy, answers, talos: machines, kubernetes: planes.api };
  const talos = openTalosAccess(context, apiPort, state, { ...talosParts, events });
  const signIn = startSignIn(context, apiPort, state);
  const common = { state, authorizer, clock: systemClock };
  const { handlers, preCheck } = kubernetesUpkeep(authorizer, state, planes, sessions);
  await apiPort.handTo({
    divert: talos.divert,
    services: [
      service,
      history,
      createGitSourceService({ ...common, policy, requests, runtime, url: apiPort.url }),
      createNotificationService({ ...common, policy, scan: scanOf(context, state) }),
      ...signIn.services,
      talos.operations,
      createStagedUpgradeService({ ...common, policy, changes }),
      kubernetes.service,
      createWorkloadService({ state, authorizer, planes }),
      ...viewServices(
        context,
        { ...checks, ...reading, logs, runtime },
        sessions,
        planes,
        changeSets.preview,
      ),
      createMoveService({ ...checks, config, talos: machines }),
      createChangeSetService(changeSets, createRunner({ ...common, changeSets, book, preCheck })),
      createSecretService({ ...common, changeSets, book }),
      ...standaloneServices(context, apiPort, state),
      createDryRunService({ ...checks, clock: systemClock }),
      ...createManagementServices({
        ...accountHandlers({ ...common, maxKeyLifetimeMs: config.auth.maxServiceKeyLifetime }),
        ...auditLogHandlers({ authorizer, audit, clock: systemClock }),
        ...mediaHandlers({ ...common, factory, config }),
        ...supportBundleHandlers(authorizer, { ...checks, sessions, logs, audit, config, policy }),
        ...validationHandlers(),
        ...joinTokenHandlers({ ...common, policy }),
        ...schematicHandlers(factory, (schematic) => providerSchematic(state, schematic)),
        ...talos.handlers,
        ...kubernetes.handlers,
        ...handlers,
        ...logHandlers(authorizer, logs, (machine) => knownTokens(state, machine)),
      }),
    ],
    http: {
      ...signIn.http,
      ...webhookRoutes(state, requests, context.signal),
      ...uiRoutes(context, apiPort, state),
      ...kubernetes.http,
      ...await startWorkloadProxy(context, apiPort, state, tunnel.net),
      ...monitoringRoutes(context),
    },
  });
  return signIn;
}

/** The services that need neither machines nor clusters to be reachable. */
function standaloneServices(context: Context, apiPort: ApiPort, state: StateCore) {
  const { config } = context;
  const common = { state, authorizer: apiPort.authorizer, clock: systemClock };
  return [
    createAddressService(state, config, apiPort),
    createBundleService(context, servedJoinUrls(config)),
    createRecoveryKeyService(common),
    createExportService({ ...common, config }),
  ];
}

function monitoringRoutes({ registry, readinessNotes, decompressor }: Context): HttpRoutes {
  return createHttpRoutes({
    registry,
    readiness: () => ({
      problems: [],
      notes: [...readinessNotes.map((note) => note()), decompressor.note].flatMap((note) =>
        note ?? []
      ),
    }),
  });
}
