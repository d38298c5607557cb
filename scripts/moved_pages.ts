// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The former paths of the manual's pages. Releases have served these paths or named them in files
 * that outlast an upgrade, so the served manual and the packages still lead on from each.
 *
 * @module
 */

/** Each former path below `docs/`, without `.md`, and the page or section that has its content. */
export const MOVED_PAGES: Readonly<Record<string, string>> = {
  "access/talosctl": "access/kubectl#talosctl",
  "access/tokens": "access/service-accounts#bearer-tokens",
  "clusters/auto-repair": "clusters/safety#auto-repair",
  "clusters/autoscaling": "machines/providers#autoscaling",
  "clusters/discovery": "clusters/networking#cluster-discovery",
  "clusters/endpoint": "clusters/networking#control-plane-endpoint",
  "clusters/export": "clusters/adopt#export-a-cluster",
  "clusters/exposed-services": "clusters/networking#exposed-services",
  "clusters/import": "clusters/adopt#import-with-omnictl",
  "clusters/maintenance-windows": "clusters/safety#maintenance-windows-pauses-and-locks",
  "clusters/release-channels": "clusters/staged-upgrades#follow-patch-releases",
  "clusters/risks": "clusters/plan-and-apply#risky-changes",
  "clusters/storage": "clusters/safety#clusters-with-storage",
  "clusters/terraform": "clusters/plan-and-apply#terraform-and-opentofu",
  "clusters/upgrade-kubernetes": "clusters/upgrade#kubernetes",
  "clusters/upgrade-talos": "clusters/upgrade",
  "config": "reference/configuration",
  "install/client": "install/packages#the-client",
  "install/reverse-proxy": "install/tls#run-behind-a-reverse-proxy",
  "install/several-servers": "install/high-availability#several-active-servers",
  "install/time-server": "install/site-settings#time-server",
  "install/wireguard": "install/requirements#wireguard-modes",
  "keeper": "soul-stack/keeper",
  "machines/extensions": "machines/installation#system-extensions",
  "machines/join-tokens": "machines/boot-media#join-tokens",
  "machines/known-providers": "machines/providers#known-providers",
  "machines/network-boot": "machines/boot-media#network-boot",
  "operate/doctor": "operate/troubleshooting#audit-a-server",
  "operate/headlamp": "operate/web-interface#headlamp-plugin",
  "operate/scripting": "operate/json-api#use-ctl-in-scripts",
  "operate/usage": "operate/web-interface#usage-and-logs",
  "operations": "operate/troubleshooting",
  "reference/web-interface": "operate/web-interface",
  "start/moving-from-omni": "start/coming-from-omni#move-a-running-cluster",
};

/** The Markdown files, by path below `docs/`, that a package installs in place of moved pages. */
export function pointerFiles(): Map<string, string> {
  return new Map(
    Object.entries(MOVED_PAGES).map(([former, target]) => {
      const link = "../".repeat(former.split("/").length - 1) + target.replace(/#|$/, ".md$&");
      return [`${former}.md`, `This page has moved to [${link}](${link}).\n`];
    }),
  );
}
