// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The root component that provides the shared contexts, both in the web interface and in the
 * Headlamp plugin.
 *
 * @module
 */

import { type ReactNode, useLayoutEffect, useMemo, useState } from "react";
import { codeOf, formatError } from "../../../lib/base/errors.ts";
import { ShellRoot } from "../frame/shell_root.tsx";
import { useCall } from "../hooks/call.ts";
import { type Host, HostContext, useHost, useParam, useStore } from "../hooks/host.ts";
import { useKeys } from "../hooks/keys.ts";
import { PermissionsContext, UNKNOWN_PERMISSIONS } from "../hooks/permissions.ts";
import { Button } from "../parts/button.tsx";
import { onDemand } from "../parts/load.tsx";
import { Text } from "../parts/text.tsx";
import { ProgressContext, type ProgressView, ProposeContext } from "../preview/propose.ts";
import type { Proposal } from "../preview/proposal.ts";
import { attachToDocument } from "./document_events.ts";
import { readPermissions } from "./read_permissions.ts";

const PreviewPanel = onDemand(async () => (await import("../preview/panel.tsx")).PreviewPanel);
const WhyDialog = onDemand(async () => (await import("../why/why_dialog.tsx")).WhyDialog);

interface RootProps {
  host: Host;
  /** Theme and density classes: `light` or `dark`, and optionally `compact`. */
  className?: string;
  /** Follows a cluster in the dialog that has changed it. */
  progress?: ProgressView;
  children?: ReactNode;
}

/** Keeps the stream open and provides styles, permissions, shortcuts and the shared dialogs. */
export function Root({ host, className = "", progress, children }: RootProps) {
  useLayoutEffect(() => attachToDocument(host), [host]);
  return (
    <HostContext.Provider value={host}>
      <ShellRoot shell={host} className={className}>
        <ProgressContext.Provider value={progress}>
          <Providers>{children}</Providers>
        </ProgressContext.Provider>
      </ShellRoot>
    </HostContext.Provider>
  );
}

function Providers({ children }: { children?: ReactNode }) {
  const rights = useCall(readPermissions, []).value ?? UNKNOWN_PERMISSIONS;
  const [open, setOpen] = useState<{ proposal: Proposal; key: number }>();
  const propose = useMemo(
    () => (proposal: Proposal) => setOpen({ proposal, key: performance.now() }),
    [],
  );
  const [why, setWhy] = useParam("why");
  useKeys({ w: () => setWhy("1") }, true);
  return (
    <PermissionsContext.Provider value={rights}>
      <ProposeContext.Provider value={propose}>
        <OfflineBar />
        {children}
        {why !== "" && <WhyDialog onClose={() => setWhy("")} />}
        {open && (
          <PreviewPanel
            key={open.key}
            proposal={open.proposal}
            onClose={() => setOpen(undefined)}
          />
        )}
      </ProposeContext.Provider>
    </PermissionsContext.Provider>
  );
}

function OfflineBar() {
  const { live } = useHost();
  const { status, sinceMs = 0, error } = useStore(live.link);
  if (status !== "offline") return null;
  return (
    <div className="offline-bar row" role="status">
      <strong>
        Not connected since {new Date(sinceMs).toTimeString().slice(0, 5)}, trying again.
      </strong>
      <Text
        value={!error || codeOf(error) === "unavailable"
          ? "Showing the last state."
          : formatError(error)}
      />
      <Button label="Try now" run={() => live.tryNow()} />
    </div>
  );
}
