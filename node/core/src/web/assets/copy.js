// Copies an identifier when it is tapped. Without this script, the style sheet still makes a tap select all of it.
document.documentElement.classList.add("copies");
document.addEventListener("click", async ({ target }) => {
  if (!(target instanceof HTMLElement) || !target.matches("[data-copy]")) return;
  getSelection()?.selectAllChildren(target);
  // Pages over plain HTTP have no `navigator.clipboard`, and many explorers are on a local network.
  const isCopied = await navigator.clipboard?.writeText(target.innerText).then(() => true, () => false) ||
    document.execCommand("copy");
  if (!isCopied) return;
  target.dataset.copy = "done";
  setTimeout(() => (target.dataset.copy = ""), 2000);
});
