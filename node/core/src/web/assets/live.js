// Keeps a page up to date. The node answers the same address again as soon as the page has changed.
const pause = (seconds) => new Promise((resolve) => setTimeout(resolve, seconds * 1000));
const visible = () =>
  new Promise((resolve) => {
    if (!document.hidden) resolve();
    else document.addEventListener("visibilitychange", resolve, { once: true });
  });

// Replaces the parts that differ, except those that are selected or have the keyboard focus.
const update = (fresh) => {
  for (const part of document.querySelectorAll("[data-live]")) {
    const next = fresh.getElementById(part.id);
    const selection = getSelection();
    const inUse = !selection.isCollapsed && selection.containsNode(part, true);
    if (!next || inUse || next.innerHTML === part.innerHTML) continue;
    const focused = part.contains(document.activeElement) && document.activeElement.getAttribute("href");
    const known = new Set([...part.querySelectorAll("tr[id]")].map((row) => row.id));
    part.replaceChildren(...next.childNodes);
    if (focused) part.querySelector(`[href="${CSS.escape(focused)}"]`)?.focus({ preventScroll: true });
    if (known.size) for (const row of part.querySelectorAll("tr[id]")) row.classList.toggle("new", !known.has(row.id));
  }
};

const follow = async () => {
  let version = document.querySelector("main").dataset.version;
  while (version) {
    await visible();
    try {
      const answer = await fetch(location.href, { headers: { "Newer-Than": version } });
      if (answer.status === 200) {
        const fresh = new DOMParser().parseFromString(await answer.text(), "text/html");
        update(fresh);
        version = fresh.querySelector("main").dataset.version;
      } else if (answer.status !== 204) await pause(5);
    } catch {
      await pause(2);
    }
  }
};
follow();
