// SPDX-License-Identifier: AGPL-3.0-or-later

import { useEffect, useState } from "react";

const PAUSE_MS = 300;

/** A text once typing has paused, for what the server is asked with. */
export function useSettled(text: string): string {
  const [settled, setSettled] = useState(text);
  useEffect(() => {
    const timer = setTimeout(() => setSettled(text), PAUSE_MS);
    return () => clearTimeout(timer);
  }, [text]);
  return settled;
}
