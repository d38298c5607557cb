// SPDX-License-Identifier: AGPL-3.0-or-later

/** The Server page: health, addresses, backups, available versions and waiting controllers. @module */

import { compareVersions } from "../../../lib/lang/version.ts";
import { EtcdBackupOverallStatus } from "../../../resources/backup/etcd_backups.ts";
import { KubernetesVersion } from "../../../resources/kubernetes/upgrade.ts";
import { ANNOTATION_SOURCE_URL } from "../../../resources/labels.ts";
import { SiderolinkAPIConfig } from "../../../resources/link/join_config.ts";
import { BackendStatus, FeaturesConfig, SysVersion } from "../../../resources/system/server.ts";
import { OfferedTalosVersion } from "../../../resources/talos/talos_version.ts";
import { both, mapRemote } from "../../core/connection/remote.ts";
import { useCall } from "../../core/hooks/call.ts";
import { useHost, useParam } from "../../core/hooks/host.ts";
import { useResources } from "../../core/hooks/resources.ts";
import { usePermissions } from "../../core/hooks/permissions.ts";
import { Badge, Notice } from "../../core/parts/badge.tsx";
import { Card, Grid } from "../../core/parts/card.tsx";
import { Load } from "../../core/parts/load.tsx";
import { Facts, Page } from "../../core/parts/page.tsx";
import { capitalize, formatList } from "../../core/text/format.ts";
import { ServerBackups } from "./backups.tsx";
import { BundleDialog } from "./bundle.tsx";
import { CommandLine } from "./command_line.tsx";
import { WaitingControllers } from "./waiting.tsx";

/** Renders the Server page. */
export function ServerScreen() {
  const version = useResources(SysVersion).value?.[0]?.spec;
  const [dialog, setDialog] = useParam("dialog");
  return (
    <Page
      title="Server"
      help="operate/troubleshooting"
      summary={version && `Batuta ${version.backendVersion.replace(/^.*\+batuta\./, "")}`}
      actions={[{
        label: "Support bundle",
        icon: "download",
        needs: "None",
        run: () => setDialog("bundle"),
      }]}
    >
      <Grid min={780}>
        <Grid min={380}>
          <Health />
          <Addresses />
        </Grid>
        <Grid min={380}>
          <Versions />
          <CommandLine />
        </Grid>
      </Grid>
      <ServerBackups />
      <WaitingControllers />
      {dialog === "bundle" && <BundleDialog onClose={() => setDialog("")} />}
    </Page>
  );
}

function healthBadge(isHealthy: boolean, text: string) {
  return <Badge tone={isHealthy ? "running" : "attention"}>{text}</Badge>;
}

function Health() {
  const { baseUrl } = useHost();
  const { identity } = usePermissions();
  const store = useResources(BackendStatus);
  const backups = useResources(EtcdBackupOverallStatus).value?.[0]?.spec;
  const features = useResources(FeaturesConfig).value?.[0]?.spec;
  const probe = useCall(
    async (_api, signal) => {
      const reply = await fetch(`${baseUrl}/readyz`, { signal });
      return {
        isReady: reply.ok,
        notes: (await reply.text()).split("\n").filter((line) => line !== "ok" && line !== ""),
      };
    },
    // Readiness changes only with the health of the store, or with a restart.
    [store.value?.[0]?.spec.error],
  );
  const isReady = probe.status === "ready" && probe.value?.isReady === true;
  return (
    <Card title="Health">
      <Load of={mapRemote(store, (all) => all[0]?.spec)} what="the server's health" needs="Reader">
        {({ kind, healthy, error }) => (
          <Facts
            items={[
              [
                "API",
                probe.status === "loading"
                  ? "…"
                  : healthBadge(isReady, isReady ? "ready" : "not ready"),
              ],
              ["State store", healthBadge(healthy, `${kind}, ${healthy ? "healthy" : "failing"}`)],
              ["State store error", error],
              ["etcd backups", backups?.configurationError || backups?.configurationName],
              ["Authentication", identity === "anonymous" ? "off" : "on"],
              ["Audit log", features && (features.auditLogEnabled ? "on" : "off")],
            ]}
          />
        )}
      </Load>
      {probe.value?.notes.map((note) => (
        <Notice key={note} tone="changing">{capitalize(note)}</Notice>
      ))}
    </Card>
  );
}

function Addresses() {
  const features = useResources(FeaturesConfig).value?.[0]?.spec;
  const source = useResources(SysVersion).value?.[0]?.metadata.annotations[ANNOTATION_SOURCE_URL];
  return (
    <Card title="Addresses">
      <Load of={useResources(SiderolinkAPIConfig)} what="addresses" needs="Reader">
        {([link]) => (
          <Facts
            items={[
              ["API", location.origin],
              ["Machine join URL", link?.spec.machineApiAdvertisedUrl],
              [
                "WireGuard",
                link?.spec.enforceGrpcTunnel
                  ? "only over gRPC"
                  : link?.spec.wireguardAdvertisedEndpoint,
              ],
              ["Image factory", features?.imageFactoryBaseUrl],
              ["Source code", source && <a key="source" href="/source">{source}</a>],
              [
                "Headlamp",
                <a key="plugin" href="/ui/files/headlamp-plugin.tar.gz" download>
                  Download the plugin
                </a>,
              ],
            ]}
          />
        )}
      </Load>
    </Card>
  );
}

function Versions() {
  const newest = (all: readonly { spec: { version: string } }[]): string =>
    formatList(all.map(({ spec }) => spec.version).sort(compareVersions).reverse(), 8);
  return (
    <Card title="Available versions">
      <Load
        of={both(useResources(OfferedTalosVersion), useResources(KubernetesVersion))}
        what="versions"
      >
        {([talos, kubernetes]) => (
          <Facts items={[["Talos", newest(talos)], ["Kubernetes", newest(kubernetes)]]} />
        )}
      </Load>
    </Card>
  );
}
