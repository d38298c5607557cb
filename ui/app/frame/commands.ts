// SPDX-License-Identifier: AGPL-3.0-or-later

/** The entries of the command palette that are available on every page. @module */

import type { Entry } from "../../core/frame/palette.tsx";
import { useHost, useParam } from "../../core/hooks/host.ts";

interface Command extends Pick<Entry, "label" | "icon" | "keywords" | "needs"> {
  readonly to: string;
}

// deno-fmt-ignore
const COMMANDS: readonly Command[] = [
  { label: "Create a cluster", to: "/new-cluster", icon: "plus", needs: "Operator", keywords: "new template import" },
  { label: "Adopt a running cluster", to: "/adopt", icon: "cluster", needs: "Operator", keywords: "import existing migrate talosctl unlock" },
  { label: "Create a machine class", to: "/classes?dialog=new", icon: "tag", needs: "Operator", keywords: "new selector" },
  { label: "Add a git source", to: "/sources?dialog=add", icon: "git", needs: "Admin", keywords: "new gitops repository" },
  { label: "Start a staged upgrade", to: "/upgrades?dialog=new", icon: "upgrade", needs: "Operator", keywords: "fleet canary waves talos kubernetes" },
  { label: "Get a boot image", to: "/add", icon: "download", needs: "Operator", keywords: "iso pxe installation media" },
  { label: "Invite a user", to: "/access?dialog=person", icon: "user", needs: "Admin", keywords: "add account colleague" },
  { label: "Create a service account", to: "/access?tab=programs&dialog=program", icon: "key", needs: "Admin", keywords: "api key ci" },
  { label: "Create a bearer token", to: "/access?tab=tokens&dialog=token", icon: "key", needs: "Admin", keywords: "api curl ci" },
  { label: "Open the audit log", to: "/changes?tab=audit", icon: "history", needs: "Admin" },
  { label: "Collect a support bundle", to: "/server?dialog=bundle", icon: "download", keywords: "diagnostics debug" },
  { label: "Set up the command line", to: "/server", icon: "terminal", keywords: "cli ctl download install" },
];

/** Returns the entries. */
export function useCommands(): Entry[] {
  const { navigate } = useHost();
  const [, setWhy] = useParam("why");
  return [
    ...COMMANDS.map(({ to, ...rest }) => ({ ...rest, group: "Action", run: () => navigate(to) })),
    {
      group: "Explain",
      label: "Why?",
      key: "w",
      icon: "help",
      keywords: "explain stuck waiting blocked problems node machine is not ready notready",
      run: () => setWhy("1"),
    },
  ];
}
