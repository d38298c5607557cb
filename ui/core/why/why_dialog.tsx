// SPDX-License-Identifier: AGPL-3.0-or-later

import { useContext, useRef } from "react";
import { useFleet } from "../hooks/fleet.ts";
import { useStore } from "../hooks/host.ts";
import { useProblems } from "../hooks/problems.ts";
import { formatList } from "../text/format.ts";
import { Dialog } from "../parts/dialog.tsx";
import { Load } from "../parts/load.tsx";
import { OutlineContext } from "../parts/page.tsx";
import { Link } from "../parts/text.tsx";
import { unsettledMachineRefs } from "../fleet/summary.ts";
import type { Ref } from "../../../lib/cosi/resource.ts";
import { Problem, Why } from "./why.tsx";

/** Explains the current page's resources, or all open problems and changing machines. */
export function WhyDialog({ onClose }: { onClose(): void }) {
  const { why, title, subject = title } = useStore(useContext(OutlineContext));
  return (
    <Dialog title={`Why? ${why ? subject : "All machines"}`} className="drawer" onClose={onClose}>
      {why ? <SteadyWhy refs={why} /> : <WhyFleet />}
      <p className="muted">
        <Link to="/add">Troubleshoot a missing machine</Link>: refused join requests and a
        checklist.
      </p>
    </Dialog>
  );
}

/** The machines are explained with their incidents, so the list adds only the other problems. */
function WhyFleet() {
  const others = useProblems().value?.obstacles.filter(({ machine }) => machine === "") ?? [];
  const fleet = useFleet();
  const refs = unsettledMachineRefs(fleet.value ?? []);
  return (
    <>
      {others.length > 0 && (
        <ul className="list" aria-label="Problems of clusters and the server">
          {others.map((one) => (
            <Problem
              key={one.code + one.reason}
              obstacle={one}
              context={formatList(one.clusters)}
            />
          ))}
        </ul>
      )}
      {(others.length === 0 || refs.length > 0) && (
        <Load of={fleet} what="machines" empty={<Why refs={[]} />}>
          {() => <SteadyWhy refs={refs} />}
        </Load>
      )}
    </>
  );
}

/** Keeps the first list of machines, because in a large fleet it changes too fast to read. */
function SteadyWhy({ refs }: { refs: readonly Ref[] }) {
  const first = useRef(refs);
  if (first.current.length === 0) first.current = refs;
  return <Why refs={first.current} />;
}
