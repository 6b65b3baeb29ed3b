// Conveniences for every console page. The pages work without them.
"use strict";
{
	// Show times in the browser's time zone.
	const date = { day: "numeric", month: "short" }, clock = { hour: "2-digit", minute: "2-digit", hourCycle: "h23" };
	const formats = { day: { ...date, year: "numeric" }, minute: { ...date, year: "numeric", ...clock }, second: { ...date, ...clock, second: "2-digit" } };
	for (const e of document.querySelectorAll("time[data-to]")) {
		e.title = e.textContent;
		e.textContent = new Date(e.dateTime).toLocaleString("en-GB", formats[e.dataset.to]);
	}

	const status = document.body.appendChild(Object.assign(document.createElement("p"), { className: "word", role: "status" }));
	for (const button of document.querySelectorAll("button.copy")) {
		const code = button.previousElementSibling, icon = button.querySelector("use");
		button.hidden = false;
		button.addEventListener("click", async () => {
			try {
				await navigator.clipboard.writeText(code.textContent);
			} catch { // not permitted: leave the text selected for Ctrl+C
				getSelection().selectAllChildren(code);
				return;
			}
			icon.setAttribute("href", "#i-check");
			status.textContent = "Copied";
			setTimeout(() => { icon.setAttribute("href", "#i-copy"); status.textContent = ""; }, 1500);
		});
	}

	for (const chooser of document.querySelectorAll("input.image")) { // the form submits the file as a data URL
		chooser.hidden = false;
		chooser.addEventListener("change", () => {
			const reader = new FileReader();
			reader.onload = () => { chooser.previousElementSibling.value = reader.result; };
			if (chooser.files.length) reader.readAsDataURL(chooser.files[0]);
		});
	}

	const menu = document.querySelector(".account");
	document.addEventListener("click", (e) => { if (!menu.contains(e.target)) menu.open = false; });
	document.addEventListener("keydown", (e) => {
		if (e.key === "Escape") menu.open = false;
		const search = document.querySelector("[type=search]");
		if (e.key === "/" && search && !e.target.matches("input, textarea, select") && !e.ctrlKey && !e.metaKey && !e.altKey) {
			e.preventDefault();
			search.select();
		}
	});
}
