from flask import Flask, redirect, render_template, request
from flask.typing import ResponseReturnValue

app = Flask(__name__)
notes: list[str] = []


@app.route("/", methods=["GET", "POST"])
def index() -> ResponseReturnValue:
    if request.method == "POST":
        notes.append(request.form["note"])
        return redirect("/")
    return render_template("notes.html", notes=notes)
