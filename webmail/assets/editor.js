// The formatting editor for messages (rich.js) and signatures (signatureform.js): its toolbar, its keys,
// and the HTML that it posts. The server sanitizes that HTML.
"use strict";
(() => {
	const run = (command, value) => document.execCommand(command, false, value);
	const imageType = /^(data:)?image\/(png|jpeg|gif|webp)(;base64,[\w+/]+=*)?$/;
	const dataURL = (file) => new Promise((resolve, reject) => {
		const reader = Object.assign(new FileReader(), {onload: () => resolve(reader.result), onerror: reject});
		reader.readAsDataURL(file);
	});

	// The page's policy forbids style attributes, so the server sends styles as data-style and reads them back from there.
	const applyStyles = (parent) => { for (const e of parent.querySelectorAll("[data-style]")) e.style.cssText = e.dataset.style; };
	// recordStyles copies to data-style what editing commands have changed in an element's style. When lines are
	// joined, browsers also copy the page's own colors there. Those could be unreadable for the recipient.
	const recordStyles = (rich, palette) => {
		const recorded = document.createElement("span").style;
		for (const e of rich.querySelectorAll("[style], [data-style]")) {
			recorded.cssText = e.dataset.style ?? "";
			const changed = ["color", "fontWeight", "fontStyle", "textDecorationLine"].filter((name) => e.style[name] !== recorded[name]);
			const cleared = ["backgroundColor", "fontFamily", "fontSize"].filter((name) => recorded[name] && !e.style[name]);
			changed.push(...cleared);
			for (const name of changed) {
				if (name === "color" && e.style.color && !palette.includes(e.style.color)) e.style.color = recorded.color;
				recorded[name] = e.style[name];
			}
			if (changed.length) recorded.cssText ? e.dataset.style = recorded.cssText : delete e.dataset.style;
		}
	};
	// keepStylesOnRedo is for Chromium, which redoes a paste without the styles that were applied afterwards.
	const keepStylesOnRedo = (rich) => {
		const styled = () => [...rich.querySelectorAll("[data-style]")];
		let present = new Set();
		rich.addEventListener("beforeinput", ({inputType}) => {
			if (inputType === "historyRedo") present = new Set(styled());
		});
		rich.addEventListener("input", ({inputType}) => {
			if (inputType !== "historyRedo") return;
			for (const e of styled()) if (!present.has(e) && !e.style.length) e.style.cssText = e.dataset.style;
		});
	};
	const serialize = (rich) => rich.innerHTML.replace(/<[a-z](?:[^>"]|"[^"]*")*>/g, (tag) => {
		const src = tag.match(/ data-src="([^"]*)"/)?.[1]; // stands for an image's data, which write.js uploads separately
		return tag.replace(/ ([^\s="]+)="[^"]*"/g, (all, name) => /^(style|data-src|data-cid)$/.test(name) ? "" : name === "src" && src ? ` src="${src}"` : all);
	});

	// insert inserts an element's content with a single command, which is one step for Undo.
	const insert = (rich, content) => {
		const nextLine = content.lastChild.nodeName === "TABLE" ? "<div><br></div>" : ""; // to continue on
		const html = content.innerHTML.replace(/ ((<\/\w+>)*)$/, "&nbsp;$1"); // a final space would collapse
		rich.focus();
		const {anchorNode} = getSelection();
		const inEmptyHeading = [...rich.querySelectorAll("h1, h2, h3, h4, h5, h6")].some((h) => h.contains(anchorNode) && !h.textContent);
		if (inEmptyHeading && content.querySelector("div, li, table")) run("formatBlock", "div"); // or every line would be a heading
		run("insertHTML", html + nextLine);
		applyStyles(rich);
	};

	const clearFormatting = () => {
		run("removeFormat");
		if (/^h\d$/.test(document.queryCommandValue("formatBlock"))) run("formatBlock", "div");
	};
	// setColor colors the selection. Without a color, it restores the default.
	const setColor = (rich, color) => {
		rich.style.color = getComputedStyle(rich).color; // in dark mode, the default changes when the last color goes
		run("foreColor", color || rich.style.color);
		rich.style.color = "";
	};
	// toggleList keeps the cursor in its place. Chromium can move it to the start of the line.
	const toggleList = (rich, command) => {
		const selection = getSelection(), offset = () => {
			const range = new Range();
			range.setStart(rich, 0);
			range.setEnd(selection.focusNode, selection.focusOffset);
			return range.toString().length;
		};
		const before = offset();
		run(command);
		for (let n = before - offset(); n > 0 && selection.isCollapsed && offset() < before; n--) selection.modify("move", "forward", "character");
	};
	const addLink = () => {
		const to = prompt(tr("Link address:"), "https://");
		if (to) run("createLink", /^(https?:|mailto:|tel:)/i.test(to) ? to : (to.includes("@") ? "mailto:" : "https://") + to);
	};

	// create makes an element editable and connects its toolbar. It returns the editor.
	const create = (rich, tools, label) => {
		for (const [name, value] of Object.entries({contenteditable: "true", role: "textbox", "aria-multiline": "true", "aria-label": label})) rich.setAttribute(name, value);
		run("styleWithCSS", false);
		run("defaultParagraphSeparator", "div");
		keepStylesOnRedo(rich);
		const colors = tools.querySelector(".colors"), colorButton = colors.previousElementSibling;
		const palette = [...colors.querySelectorAll("circle[fill]")].map((e) => getComputedStyle(e).fill);
		const showColors = (show) => {
			colors.hidden = !show;
			colorButton.ariaExpanded = show;
		};
		const showState = () => { for (const b of tools.querySelectorAll("[aria-pressed]")) b.ariaPressed = document.queryCommandState(b.dataset.do); };
		for (const type of ["input", "keyup", "pointerup"]) rich.addEventListener(type, showState);
		rich.addEventListener("keydown", (e) => { // Firefox has its own uses for these keys
			const command = {B: "bold", I: "italic", U: "underline"}[String.fromCharCode(e.keyCode)]; // also on non-Latin layouts
			const hasModifier = /^(Mac|iP)/.test(navigator.platform) ? e.metaKey : e.ctrlKey;
			if (composing(e) || !command || !hasModifier || e.altKey || e.shiftKey) return;
			e.preventDefault();
			run(command);
		});
		tools.addEventListener("mousedown", (e) => e.preventDefault()); // keep the selection
		tools.addEventListener("keydown", (e) => {
			if (composing(e) || e.key !== "Escape" || colors.hidden) return;
			showColors(false);
			colorButton.focus();
		});
		tools.addEventListener("click", (e) => {
			const button = e.target.closest("button"), command = button?.dataset.do;
			showColors(button === colorButton && colors.hidden);
			if (!command || command === "plain") return; // see rich.js
			rich.focus();
			if (command === "color") setColor(rich, button.value);
			else if (command === "quote") run("formatBlock", "blockquote");
			else if (command === "clear") clearFormatting();
			else if (command === "link") addLink();
			else if (command.endsWith("List")) toggleList(rich, command);
			else run(command);
			showState();
		});
		const notice = Object.assign(document.createElement("p"), {className: "bad", role: "status"});
		tools.append(notice);
		return {
			rich,
			html() {
				recordStyles(rich, palette);
				return serialize(rich);
			},
			insert(content) {
				recordStyles(rich, palette);
				insert(rich, content);
			},
			notify(text) {
				notice.textContent = text;
				if (text) notice.scrollIntoView({block: "center"});
			},
		};
	};

	const isImageData = (src) => src.startsWith("data:") && imageType.test(src);

	window.richEditor = {create, run, applyStyles, imageType, isImageData, dataURL};
})();
