// Command go-shapes prints the exported types of a package that can get no further member, one on
// each line with its members. apidiff allows a struct to grow, which breaks its unkeyed literals.
//
//	go-shapes FILE…
package main

import (
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"log"
	"os"
)

// members returns the methods of an interface or the fields of a struct, and whether programs can
// depend on there being no others.
func members(t types.Type) (names []string, isClosed bool) {
	switch t := t.Underlying().(type) {
	case *types.Interface:
		for method := range t.Methods() {
			names = append(names, method.Name())
		}
		return names, true
	case *types.Struct:
		for field := range t.Fields() {
			// No other package can write an unkeyed literal of such a struct.
			if !field.Exported() {
				return nil, false
			}
			names = append(names, field.Name())
		}
		return names, true
	}
	return nil, false
}

func main() {
	positions := token.NewFileSet()
	var files []*ast.File
	for _, path := range os.Args[1:] {
		file, err := parser.ParseFile(positions, path, nil, 0)
		if err != nil {
			log.Fatal(err)
		}
		files = append(files, file)
	}
	config := types.Config{Importer: importer.ForCompiler(positions, "source", nil)}
	pkg, err := config.Check("", positions, files, nil)
	if err != nil {
		log.Fatal(err)
	}
	for _, name := range pkg.Scope().Names() {
		if declared, ok := pkg.Scope().Lookup(name).(*types.TypeName); ok && declared.Exported() {
			if names, isClosed := members(declared.Type()); isClosed {
				fmt.Printf("%s.%s %v\n", pkg.Name(), name, names)
			}
		}
	}
}
