// Conveniences for choosing accounts. The forms work without this script.
"use strict";
for (const input of document.querySelectorAll(".picker input")) { // the combobox pattern of WAI-ARIA
	const element = (tag, properties) => Object.assign(document.createElement(tag), properties);
	const list = element("ul", { id: input.name + "-options", role: "listbox", ariaLabel: "Matching accounts", hidden: true });
	const multiple = "multiple" in input.dataset;
	let active = -1, timer, request;
	input.parentElement.after(list);
	Object.assign(input, { role: "combobox", ariaAutoComplete: "list", ariaExpanded: "false" }).setAttribute("aria-controls", list.id);

	const entryStart = () => multiple ? input.value.search(/[^,;]*$/) : 0;
	const activate = (index) => {
		active = index;
		for (const [i, option] of [...list.children].entries()) option.ariaSelected = i === index;
		if (index < 0) input.removeAttribute("aria-activedescendant");
		else input.setAttribute("aria-activedescendant", list.children[index].id);
	};
	const show = (accounts) => {
		list.replaceChildren(...accounts.map((a, i) => {
			const option = element("li", { id: `${list.id}-${i}`, role: "option", textContent: a.name ?? a.address });
			option.append(" ", element("small", { textContent: [a.name && a.address, a.disabled && "disabled"].filter(Boolean).join(", ") }));
			option.addEventListener("click", () => {
				const before = input.value.slice(0, entryStart());
				input.value = multiple ? `${before}${before && " "}${a.address}, ` : a.address;
				close();
			});
			return option;
		}));
		list.hidden = accounts.length === 0;
		input.ariaExpanded = !list.hidden;
		activate(-1);
	};
	const cancel = () => { clearTimeout(timer); request?.abort(); };
	const close = () => { cancel(); show([]); };
	const suggest = (q) => {
		request = new AbortController();
		fetch("/accounts/suggest?" + new URLSearchParams({ q }), { signal: request.signal })
			.then((response) => response.json()).then(show, (e) => { if (e.name !== "AbortError") show([]); });
	};

	input.addEventListener("input", () => {
		const q = input.value.slice(entryStart()).trim();
		if (!q) return close();
		cancel();
		activate(-1);
		timer = setTimeout(suggest, 150, q);
	});
	input.addEventListener("blur", close);
	list.addEventListener("mousedown", (e) => e.preventDefault()); // keeps the focus in the field
	input.addEventListener("keydown", (e) => {
		const count = list.children.length;
		if (count === 0 || e.isComposing) return;
		if (e.key === "ArrowDown") activate((active + 1) % count);
		else if (e.key === "ArrowUp") activate(active > 0 ? active - 1 : count - 1);
		else if (e.key === "Enter" && active >= 0) list.children[active].click();
		else if (e.key === "Escape") close();
		else return;
		e.preventDefault();
	});
}

for (const all of document.querySelectorAll(".select-all input")) {
	const boxes = [...all.form.querySelectorAll("td.select input")];
	const update = () => {
		const count = boxes.filter((box) => box.checked).length;
		all.checked = count === boxes.length;
		all.indeterminate = count > 0 && !all.checked;
		all.form.querySelector("output").value = count ? `${count} selected` : "";
	};
	all.parentElement.hidden = false;
	all.addEventListener("change", () => { for (const box of boxes) box.checked = all.checked; });
	all.form.addEventListener("change", update);
	addEventListener("pageshow", update); // the browser restores the selection on Back
}

// A full address overrides the menu of domains next to it.
for (const input of document.querySelectorAll(".address input")) {
	const update = () => input.classList.toggle("has-domain", input.value.includes("@"));
	input.addEventListener("input", update);
	update();
}
